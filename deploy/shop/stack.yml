# The demo's application: nginx in front, three small web servers, and Redis behind them.
# `image build` or `stack deploy --build` builds the web server's image from web/Dockerfile. No registry is needed
# for that image.
version: "3.9"

services:
  front:
    image: nginx
    ports:
      - "8080:80"
    configs:
      - source: front
        target: /etc/nginx/conf.d/default.conf
    networks: [outside]

  web:
    image: shop/web
    build: web
    networks: [outside, inside]
    deploy:
      replicas: 3
      update_config:
        order: start-first

  data:
    image: redis
    volumes:
      - counts:/data
    networks: [inside]

configs:
  front:
    file: front.conf

networks:
  outside:
  inside:
    internal: true

volumes:
  counts:
