"""The table sema_fence in PostgreSQL and SQLite. Without a model, Alembic's next migration drops it."""

from sqlalchemy import BigInteger, CheckConstraint, Column, Text
from sqlalchemy.orm import DeclarativeBase
from sqlalchemy.schema import conv


class Base(DeclarativeBase):
    """Stands for the base class of your own models."""


class SemaFence(Base):
    __tablename__ = "sema_fence"
    # conv exempts the name from your naming convention.
    __table_args__ = (CheckConstraint("token > 0", name=conv("sema_fence_token_check")),)
    resource = Column(Text, primary_key=True)
    token = Column(BigInteger, nullable=False)
