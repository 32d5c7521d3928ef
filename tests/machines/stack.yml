# The web service fetches each response from the store service over an encrypted network.
services:
  web:
    build: .
    image: shop
    command: /busybox httpd -f -p 80 -h /proxy
    init: true
    ports: ["8080:80"]
    networks: [backend]
    deploy: { mode: global }
  store:
    image: shop
    command: /busybox httpd -f -p 80 -h /www
    init: true
    networks: [backend]
    deploy: { mode: global }
networks:
  backend:
    driver_opts: { encrypted: "" }
