"""The guest book's web service. It uses PostgreSQL to store the rows and files that tests/apps/client.py sends."""
import os

import flask
import psycopg2
import redis

VERSION = "version 1"  # the test changes this to trigger an update
app = flask.Flask(__name__)
cache = redis.Redis("cache")
password = open("/run/secrets/db_password").read()


def query(statement, *values):
    """Runs one statement in its own transaction, on a new connection."""
    connection = psycopg2.connect(os.environ["DATABASE"], password=password, connect_timeout=5)
    try:
        with connection, connection.cursor() as cursor:
            cursor.execute(statement, values)
            return cursor.fetchall() if cursor.description else []
    finally:
        connection.close()


# The lock keeps several replicas from creating the tables at the same time.
query("""SELECT pg_advisory_xact_lock(1);
       CREATE TABLE IF NOT EXISTS entries (text text PRIMARY KEY, written timestamptz DEFAULT now());
       CREATE TABLE IF NOT EXISTS pictures (name text PRIMARY KEY, content bytea)""")


@app.get("/")
def home_page():
    return flask.render_template_string(
        "<h1>Guest book</h1><p>{{ visits }} visits<ul>{% for (text,) in entries %}<li>{{ text }}{% endfor %}</ul>",
        visits=cache.incr("visits"), entries=query("SELECT text FROM entries ORDER BY written DESC LIMIT 20"))


@app.get("/version")
def get_version():
    return VERSION


@app.get("/rows")
def list_rows():
    return "\n".join(text for (text,) in query("SELECT text FROM entries"))


@app.post("/rows")
def add_row():
    query("INSERT INTO entries (text) VALUES (%s)", flask.request.get_data(as_text=True))
    return "", 201


@app.get("/files/<name>")
def download(name):
    matches = query("SELECT content FROM pictures WHERE name = %s", name)
    return bytes(matches[0][0]) if matches else flask.abort(404)


@app.put("/files/<name>")
def upload(name):
    query("INSERT INTO pictures VALUES (%s, %s)", name, flask.request.get_data())
    return "", 201
