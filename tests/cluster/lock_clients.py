"""Python's libraries as the clients that lock_checks.py describes. Each imports its library when it is used."""


class PythonLock:
    """Wraps lock() of a redis-py client or of a django-redis cache."""

    def __init__(self, source):
        self.source, self.held = source, {}

    def acquire(self, name, seconds, blocking=False):
        lock = self.source.lock(name, timeout=seconds, sleep=0.005)
        if not lock.acquire(blocking=blocking, blocking_timeout=60):
            return False
        self.held[name] = lock
        return True

    def wait(self, name, seconds):
        assert self.acquire(name, seconds, blocking=True)

    def extend(self, name, seconds):
        """Runs both of the library's scripts: one resets the lease, the other adds to it."""
        lock = self.held[name]
        return self.owned(lock.reacquire) and self.owned(lambda: lock.extend(seconds - lock.timeout))

    def release(self, name):
        return self.owned(self.held.pop(name).release)

    @staticmethod
    def owned(action):
        from redis.exceptions import LockNotOwnedError
        try:
            action()
        except LockNotOwnedError:
            return False
        return True


class FlaskLimiter:
    """Wraps an application whose only page has the limit that its path names."""

    def __init__(self, port):
        from flask import Flask, request
        from flask_limiter import Limiter
        self.app = Flask(__name__)
        self.limiter = Limiter(lambda: request.view_args["name"], app=self.app, strategy="fixed-window",
                               storage_uri="redis://127.0.0.1:%d" % port)

        @self.app.route("/<name>/<limit>/<seconds>")
        @self.limiter.limit(lambda: "{limit} per {seconds} seconds".format(**request.view_args))
        def page(name, limit, seconds):
            return "welcome"

    def hit(self, name, limit, seconds):
        status = self.app.test_client().get("/{}/{}/{}".format(name, limit, seconds)).status_code
        return {200: True, 429: False}[status]

    def reset(self, name, limit, seconds):
        from limits import RateLimitItemPerSecond
        self.limiter.limiter.clear(RateLimitItemPerSecond(limit, seconds), name, "page")
