# A blog modeled on WordPress: PHP writes uploads to a shared volume, and nginx serves them from there.
services:
  proxy:
    image: blog/proxy
    build: proxy
    ports: ["8082:80"]
    volumes: ["uploads:/srv/blog/files:ro"]
    depends_on: [web]

  web:
    image: blog/web
    build: web
    environment: {DB_HOST: db, DB_USER: blog, DB_NAME: blog}
    secrets: [db_password]
    volumes:
      - {type: volume, source: uploads, target: /srv/blog/files, x-swarm-data: many-writers}
    depends_on:
      db: {condition: service_healthy}
    healthcheck:
      test: ["CMD", "php", "-r", "exit(fsockopen('localhost', 9000) ? 0 : 1);"]
      interval: 5s
      start_period: 60s
    deploy:
      replicas: 2
      update_config: {order: start-first}

  db:
    image: mariadb:10.11
    build: db
    environment: {DB_USER: blog, DB_NAME: blog}
    secrets: [db_password]
    volumes: ["db:/var/lib/mysql"]
    healthcheck:
      test: mariadb-admin ping
      interval: 5s
      start_period: 60s

secrets:
  db_password: {file: db_password.txt}

volumes:
  db:
  uploads:
