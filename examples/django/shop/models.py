from django.db import models


class Order(models.Model):  # type: ignore[misc]
    id = models.TextField(primary_key=True)
    cents = models.PositiveIntegerField()
    is_shipped = models.BooleanField(default=False, db_index=True)
