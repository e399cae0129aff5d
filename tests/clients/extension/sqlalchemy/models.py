from sqlalchemy import Column, Integer, Text, orm


class Order(orm.declarative_base()):
    __tablename__ = "orders"
    id = Column(Integer, primary_key=True)
    number = Column(Integer)
    item = Column(Text, nullable=False)
