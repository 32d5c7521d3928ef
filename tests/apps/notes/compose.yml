# A note-taking application: just a Node.js service and its database.
services:
  web:
    image: notes/web
    build: web
    ports: ["8083:80"]
    environment:
      PGHOST: db
      PGUSER: postgres
      PGDATABASE: postgres
    secrets: [db_password]
    depends_on:
      db: {condition: service_healthy}
    healthcheck:
      test: ["CMD", "node", "-e", "fetch('http://localhost/version').then(r => process.exit(r.ok ? 0 : 1))"]
      interval: 5s
      start_period: 60s
    deploy:
      replicas: 3
      update_config: {order: start-first}

  db:
    image: postgres:15
    build: ../guestbook/db
    secrets: [db_password]
    volumes: ["db:/var/lib/postgresql/data"]
    healthcheck:
      test: pg_isready -h localhost
      interval: 5s
      start_period: 60s

secrets:
  db_password: {file: db_password.txt}

volumes:
  db:
