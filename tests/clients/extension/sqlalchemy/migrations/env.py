from alembic import context

from orders import engine

with engine.begin() as connection:
    context.configure(connection=connection)
    context.run_migrations()
