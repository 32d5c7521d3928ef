# A guest book: nginx, a Flask application, PostgreSQL for the entries, Redis for the visit counter.
services:
  proxy:
    image: guestbook/proxy
    build: proxy
    ports: ["8081:80"]
    depends_on: [web]
    deploy:
      replicas: 2
      update_config: {order: start-first}

  web:
    image: guestbook/web
    build: web
    environment:
      DATABASE: host=db user=postgres dbname=postgres
    secrets: [db_password]
    depends_on:
      db: {condition: service_healthy}
      cache: {condition: service_started}
    healthcheck:
      test: curl -sf http://localhost:8000/version
      interval: 5s
      start_period: 60s
    deploy:
      replicas: 3
      update_config: {order: start-first}

  db:
    image: postgres:15
    build: db
    secrets: [db_password]
    volumes: ["db:/var/lib/postgresql/data"]
    healthcheck:
      test: pg_isready -h localhost
      interval: 5s
      start_period: 60s

  cache:
    image: redis:7
    build: cache
    command: redis-server --protected-mode no --appendonly yes --appendfsync always
    volumes: ["cache:/data"]

secrets:
  db_password: {file: db_password.txt}

volumes:
  db:
  cache:
