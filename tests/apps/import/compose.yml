# MariaDB, with a first import that takes longer than its health check allows.
services:
  db:
    image: import/mariadb
    restart: always
    stop_grace_period: 2s
    volumes: ["db:/var/lib/mysql", "./initdb:/initdb:ro"]
    healthcheck:
      test: mariadb-admin ping --host 127.0.0.1 # succeeds even if the server denies access
      start_period: 2s
      interval: 2s
      retries: 3
  web:
    image: import/mariadb
    entrypoint: [sleep, infinity]
    init: true
    depends_on: {db: {condition: service_healthy}}

volumes:
  db:
