from django.db import models


class Order(models.Model):
    number = models.IntegerField()
    item = models.TextField()

    class Meta:
        db_table = "orders"
