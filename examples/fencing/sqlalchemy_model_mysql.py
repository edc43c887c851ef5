"""The table sema_fence in MySQL and MariaDB. Without a model, Alembic's next migration drops it."""

from sqlalchemy import VARBINARY, BigInteger, CheckConstraint, Column
from sqlalchemy.orm import DeclarativeBase
from sqlalchemy.schema import conv


class Base(DeclarativeBase):
    """Stands for the base class of your own models."""


class SemaFence(Base):
    __tablename__ = "sema_fence"
    # conv exempts the name from your naming convention.
    __table_args__ = (CheckConstraint("token > 0", name=conv("sema_fence_chk_1")), {"mysql_engine": "InnoDB"})
    resource = Column(VARBINARY(512), primary_key=True)
    token = Column(BigInteger, nullable=False)
    version = Column(BigInteger, nullable=False, server_default="0")
