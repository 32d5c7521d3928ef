"""The ledger's web service. It uses a Redis cluster to store the rows and files that tests/apps/client.py sends."""
import flask
import redis.cluster

VERSION = "version 1"  # the test changes this to trigger an update
app = flask.Flask(__name__)


def connect():
    """Connects to the Redis cluster afresh, because its members get new addresses when they restart.

    While a member is down, requests that need it fail fast, so that they don't tie up the web server's threads.
    """
    return redis.cluster.RedisCluster(host="store", socket_timeout=2, socket_connect_timeout=1, cluster_error_retry_attempts=1)


@app.get("/version")
def get_version():
    return VERSION


@app.get("/rows")
def list_rows():
    keys = connect().keys("row:*", target_nodes=redis.cluster.RedisCluster.PRIMARIES)
    return b"\n".join(key.removeprefix(b"row:") for key in keys)


@app.post("/rows")
def add_row():
    connect().set("row:" + flask.request.get_data(as_text=True), 1)
    return "", 201


@app.get("/files/<name>")
def download(name):
    return connect().get("file:" + name) or flask.abort(404)


@app.put("/files/<name>")
def upload(name):
    connect().set("file:" + name, flask.request.get_data())
    return "", 201
