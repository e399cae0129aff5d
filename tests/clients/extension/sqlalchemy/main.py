import sys

from sqlalchemy.exc import DBAPIError

from orders import may_have_committed, order

for line in sys.stdin:
    try:
        order(line.strip() or None)
        print("ok", flush=True)
    except DBAPIError as error:
        print("unknown" if may_have_committed(error) else "failed", repr(error), flush=True)
