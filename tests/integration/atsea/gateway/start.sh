#!/bin/sh
# Reads the payment token from a secret, as the shop's real gateway does. Serves only the token's digest.
mkdir -p /www
echo "payment gateway: token $(sha256sum </run/secrets/payment_token | cut -c 1-16)" >/www/index.html
cat /www/index.html
exec httpd -f -p 8080 -h /www
