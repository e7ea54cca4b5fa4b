"""Flask-Limiter: two applications share a limit, with each strategy."""

from common import OTHER_URL, URL, until
from flask import Flask
from flask.testing import FlaskClient
from flask_limiter import Limiter


def application(url: str, strategy: str) -> FlaskClient:
    app = Flask(__name__)
    limiter = Limiter(lambda: strategy, app=app, storage_uri=url, strategy=strategy)

    @app.get("/rare")
    @limiter.limit("3 per day")
    def rare() -> str:
        return "rare"

    @app.get("/often")
    @limiter.limit("1 per second")
    def often() -> str:
        return "often"

    return app.test_client()


def check(strategy: str) -> None:
    one, other = application(URL, strategy), application(OTHER_URL, strategy)
    codes = [client.get("/rare").status_code for client in [one, other, one, other, one]]
    assert codes == [200, 200, 200, 429, 429], (strategy, codes)
    until("the limit is reached", lambda: one.get("/often").status_code == 429)
    until("the limit is lifted", lambda: other.get("/often").status_code == 200)


for name in ["fixed-window", "moving-window", "sliding-window-counter"]:
    check(name)
