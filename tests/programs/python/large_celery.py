"""Celery with a large argument, a large result, and chords of large and of many results."""

from celery import Celery, chord
from common import PATIENCE, URL, sized, until, worker

app = Celery("large_celery", broker=URL, backend=URL)


@app.task(name="text")
def text(length: int) -> str:
    return "r" * length


@app.task(name="measure")
def measure(texts: list[str]) -> int:
    return sum(map(len, texts))


if __name__ == "__main__":
    options = ["--concurrency", "2", "--without-mingle"]
    with worker("celery", "--quiet", "--app", "large_celery", "worker", *options):
        assert measure.delay(["a" * sized(800_000)]).get(PATIENCE) == sized(800_000)
        assert text.delay(sized(2_000_000)).get(PATIENCE) == "r" * sized(2_000_000)
        for count, length in (sized(100), 10_000), (min(sized(20_000), 20_000), 100):
            result = chord(text.s(length) for _ in range(count))(measure.s())
            # `get` alone can miss the result, also on Valkey: its read races its subscription.
            until("the chord has ended", result.ready, PATIENCE + count / 20)
            # Otherwise Celery looks at each task again for each message, which is quadratic.
            assert result.get(PATIENCE, follow_parents=False) == count * length
