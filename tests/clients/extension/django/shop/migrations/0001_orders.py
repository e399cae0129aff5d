from django.db import migrations, models


class Migration(migrations.Migration):
    operations = [migrations.CreateModel("Order", [
        ("id", models.AutoField(primary_key=True)), ("number", models.IntegerField()),
        ("item", models.TextField(null=True))], {"db_table": "orders"})]
