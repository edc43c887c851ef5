import os

from psycopg.conninfo import conninfo_to_dict

database = conninfo_to_dict(os.environ["DATABASE_URL"])
DATABASES = {
    "default": {
        "ENGINE": "django.db.backends.postgresql",
        "NAME": database.pop("dbname"),
        "OPTIONS": database,
        "ATOMIC_REQUESTS": True,
    }
}
ALLOWED_HOSTS = ["127.0.0.1", "localhost"]
DEFAULT_AUTO_FIELD = "django.db.models.BigAutoField"
INSTALLED_APPS = ["bank", "semanode.django"]
MIDDLEWARE = ["bank.locking.LockErrorMiddleware"]
ROOT_URLCONF = "bank.views"
