#!/bin/sh
# The shop's page shows the hostname and the products.
# If the URL ends in "?pay", the page also shows the payment gateway's response.
export PGPASSWORD PGCONNECT_TIMEOUT=3
PGPASSWORD=$(cat /run/secrets/postgres_password)
printf 'Content-Type: text/plain\r\n\r\n'
echo "served by $(hostname)"
psql -h database -U gordonuser -d atsea -tA -F ' ' -c "SELECT 'product', name, price FROM product ORDER BY productid" 2>&1
[ "$QUERY_STRING" != pay ] || wget -q -O - http://payment_gateway:8080/ 2>&1
