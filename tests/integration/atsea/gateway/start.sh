#!/bin/sh
# Reads the token as the shop's real gateway does, and serves the token's digest, never the token itself.
mkdir -p /www
echo "payment gateway: token $(sha256sum </run/secrets/payment_token | cut -c 1-16)" >/www/index.html
cat /www/index.html
exec httpd -f -p 8080 -h /www
