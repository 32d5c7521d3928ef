# Each order is written to three places: PostgreSQL's named volume, ./uploads, and an anonymous volume.
services:
  db:
    image: postgres:lab
    restart: always
    stop_signal: SIGINT
    volumes: ["db:/var/lib/postgresql/data"]
  web:
    build: web
    restart: unless-stopped
    init: true
    depends_on: [db]
    environment:
      GREETING: ${GREETING}
    ports: ["8080:8000"]
    volumes: ["./uploads:/uploads", /cache]
volumes:
  db:
