import datetime

from django.contrib.auth.models import User
from django.db import connection
from django.test import TestCase

from .models import Order
from .orders import order


class Tests(TestCase):
    def test_order(self):
        if connection.is_in_memory_db():
            connection.cursor().execute("CREATE TABLE hf_commands(words)")
        order("sample")
        self.assertEqual(Order.objects.filter(item__regex="^s(?=ample)").count(), 1)

    def test_functions_written_in_python(self):
        User.objects.create(username="ada", date_joined=datetime.datetime(2020, 5, 17, tzinfo=datetime.timezone.utc))
        self.assertEqual(User.objects.get(date_joined__quarter=2).username, "ada")
