from alembic import op

revision, down_revision = "required", "orders"


def upgrade():
    with op.batch_alter_table("orders") as table:
        table.alter_column("item", nullable=False)


def downgrade():
    with op.batch_alter_table("orders") as table:
        table.alter_column("item", nullable=True)
