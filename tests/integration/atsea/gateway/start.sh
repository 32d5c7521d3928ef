#!/bin/sh
# A stand-in for the payment gateway of AtSea, Docker's sample shop. Like the real gateway, it reads the payment token
# from a secret. It serves a page that shows the token's digest, never the token itself.
mkdir -p /www
echo "payment gateway: token $(sha256sum </run/secrets/payment_token | cut -c 1-16)" >/www/index.html
cat /www/index.html
exec httpd -f -p 8080 -h /www
