#!/bin/bash
# Test: functional, 50 s
# Tests what routes compress, that none of them holds a stream back, and a site on both HTTP and HTTPS.
# shellcheck disable=SC2317
set -uo pipefail
LAB=${LAB:-streams}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
# shellcheck source=tests/integration/route/http/lib.sh
. "$integration_dir/route/http/lib.sh"

[ -z "${HAPROXY_PATH:-}" ] || export SWARM_AGENT_ENV="PATH=$HAPROXY_PATH"
start_lab 1 1
ctl n1 update --http-labels on >/dev/null
check "the stack is deployed" deploy s <<YML
  app:
$(door_server_keys)
    expose: [9001]
    x-http:
      - app.test
      - {host: none.test, certificate: none}
      - {host: both.test, plain: true, compress: true}
      - {host: zip.test, compress: true}
      - {host: sticky.test, sticky: true, compress: true}
      - {host: now.test, wait: false}
      - {host: tls.test, port: 9443, protocol: https, compress: true}
      - {host: login.test, compress: true, auth: {url: "http://app:9002/forward-auth"}}
  gone: {image: busybox, deploy: {replicas: 0}, x-http: {host: "gone.test:80", compress: true, wait: false}}
  labeled:
$(door_server_keys)
    labels:
      traefik.http.services.a.loadbalancer.server.port: 9001
      traefik.enable: true
      traefik.http.routers.a.rule: Host(\`labeled.test\`)
      traefik.http.routers.a.middlewares: zip
      traefik.http.middlewares.zip.compress: true
YML
check "the internal CA exists" within 10 trust_cluster
check "the site answers" within 20 output_is 200 status_of n1 https://app.test/

echo "== both schemes"
check "HTTP is served" output_matches '"x-forwarded-proto", "http"' fetch n1 http://both.test/
check "and HTTPS" within 20 output_matches '"x-forwarded-proto", "https"' fetch n1 https://both.test/
check "another route still redirects" output_is 308 status_of n1 http://zip.test/

echo "== compression"
encoding_is() { # EXPECTED SITE TYPE [CURL-OPTION...]: also checks that the whole text arrives
	output_is "$1." fetch n1 "$2/file?lines=${lines:-9000}&type=$3" --compressed -o "$work_dir/file" \
		-w '%header{content-encoding}.' "${@:4}" &&
		output_is "${lines:-9000}" grep -cx "a line of text" "$work_dir/file"
}
for type in text/html 'text/HTML%3B+charset=utf-8' text/css text/javascript application/json image/svg%2Bxml; do
	check "$type is compressed" within 20 encoding_is gzip https://zip.test "$type"
done
for type in text/plain text/event-stream image/png application/jsonl; do
	check "$type is not" encoding_is "" https://zip.test $type
done
for site in https://{both,sticky,tls,login}.test http://{both,labeled}.test; do
	check "$site compresses" within 20 encoding_is gzip "$site" text/html -b authelia_session=good
done
check "by HTTP/1.1 too" encoding_is gzip https://zip.test text/html --http1.1
check "and the answer to a POST" encoding_is gzip https://zip.test application/json -d query
check "a route does not compress by itself" encoding_is "" https://app.test text/html
check "nor for another site's request" encoding_is "" https://zip.test text/html -H "Sec-Fetch-Site: cross-site"
check "nor for a client that declines" encoding_is "" https://zip.test text/html -H "Accept-Encoding: identity"
lines=10 check "nor a small response" encoding_is "" https://zip.test text/html
check "the application's own encoding stays" output_is br \
	fetch n1 'https://zip.test/file?lines=900&type=text/html&encoding=br' -H "Accept-Encoding: gzip, br" -o /dev/null \
	-w '%header{content-encoding}'
check "caches are told" output_is 'Accept-Encoding W/"1"' fetch n1 'https://zip.test/file?lines=900&type=text/html' \
	--compressed -o /dev/null -w '%header{vary} %header{etag}'
check "a visitor can't choose the way to the task" output_lacks x-swarm \
	fetch n1 https://zip.test/ --compressed -H "X-Swarm-Way: http/127.0.0.1/80"
check "without a task, the visitor gets the page" output_is "503 30 no-store" \
	fetch n1 https://gone.test/ --compressed -o "$work_dir/page" -w '%{http_code} %header{retry-after} %header{cache-control}'
check "which says so" grep -q "away for a moment" "$work_dir/page"
check "the log knows it to be the proxy's" within 10 output_matches "503 GET .*proxy: no task" ctl n1 http logs gone.test

echo "== streams"
for site in https://{app,zip,sticky,now,tls,login}.test http://{none,both,labeled}.test; do
	check "events arrive one by one from $site" door_client events 192.168.77.1 "$site" text/event-stream -b authelia_session=good
done
check "by HTTP/1.1 over TLS" door_client events 192.168.77.1 https://app.test text/event-stream --http1.1
check "in answer to a POST" door_client events 192.168.77.1 http://none.test text/event-stream -d question
for type in application/json text/html; do
	check "as $type, on a route that compresses" door_client events 192.168.77.1 http://both.test $type
done
finish_test
