"""Commands and Celery tasks that are part of the current transaction."""
import base64
import json
import uuid
from typing import Any

from celery import Celery
from django.db import connection

app = Celery("shop")
app.config_from_object("django.conf:settings", namespace="CELERY")


def command(*words: str) -> None:
    with connection.cursor() as cursor:
        cursor.execute("INSERT INTO hf_commands(words) VALUES (%s)", [json.dumps(words)])


def enqueue(task: str, *args: Any) -> None:
    """Pushes the message that `delay` would send to the default queue."""
    queue = app.conf.task_default_queue
    message = app.amqp.create_task_message(str(uuid.uuid4()), task, args)
    command("LPUSH", queue, json.dumps({
        "body": base64.b64encode(json.dumps(message.body).encode()).decode(),
        "content-type": "application/json",
        "content-encoding": "utf-8",
        "headers": message.headers,
        "properties": {**message.properties, "body_encoding": "base64", "delivery_tag": str(uuid.uuid4()),
                       "delivery_info": {"exchange": "", "routing_key": queue}},
    }))
