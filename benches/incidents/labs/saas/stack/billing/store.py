import os
import ssl

import httpx
from sqlalchemy import Boolean, Column, Integer, String, create_engine
from sqlalchemy.orm import declarative_base, sessionmaker

engine = create_engine(os.environ["DATABASE_URL"], pool_size=3, max_overflow=2, pool_timeout=10, pool_pre_ping=True)
Session = sessionmaker(engine)
http = httpx.Client(verify=ssl.create_default_context(), timeout=10)


class Payment(declarative_base()):
    __tablename__ = "payments"
    id = Column(Integer, primary_key=True)
    customer = Column(String(40))
    cents = Column(Integer)
    charge = Column(String(40))
    receipt = Column(Boolean, default=False)
