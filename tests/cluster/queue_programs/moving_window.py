"""Flask-Limiter with the strategy moving-window. Two applications, each on its own port, share one limit."""

import sys

import flask
import flask_limiter


def application(port):
    app = flask.Flask("shop")
    limiter = flask_limiter.Limiter(lambda: flask.request.args["user"], app=app, strategy="moving-window",
                                    storage_uri="redis://127.0.0.1:" + port, headers_enabled=True)

    @app.route("/")
    @limiter.limit("3 per hour")
    def index():
        return "ok"

    return app.test_client()


clients = [application(port) for port in sys.argv[1:3]]
for user, requests in (("ada", 5), ("bob", 1)):
    answers = [clients[n % 2].get("/?user=" + user) for n in range(requests)]
    print(user, *("{}:{}".format(one.status_code, one.headers["X-RateLimit-Remaining"]) for one in answers))
