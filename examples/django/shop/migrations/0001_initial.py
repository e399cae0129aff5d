from django.db import migrations, models


class Migration(migrations.Migration):  # type: ignore[misc]
    operations = [migrations.CreateModel("Order", [
        ("id", models.TextField(primary_key=True, serialize=False)),
        ("cents", models.PositiveIntegerField()),
        ("is_shipped", models.BooleanField(default=False, db_index=True)),
    ])]
