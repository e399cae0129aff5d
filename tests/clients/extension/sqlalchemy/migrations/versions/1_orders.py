from alembic import op
from sqlalchemy import Column, Integer, Text

revision, down_revision = "orders", None


def upgrade():
    op.create_table("orders", Column("id", Integer, primary_key=True), Column("number", Integer), Column("item", Text))


def downgrade():
    op.drop_table("orders")
