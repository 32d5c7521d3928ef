# A site with three stateless replicas and a store, a webhook, and two judges: a visitor and a writer.
# shellcheck shell=bash disable=SC2016,SC2154

outside=(nsenter "--net=/run/netns/swl-$LAB")
deploy() { RELEASE=$1 laptop up -d --timeout 150s "${@:2}"; } # RELEASE [OPTION...]
status_text() { timeout 20 "$lab_script" laptop status 2>&1 | tr -s ' \n' ' '; }
visit() { "${outside[@]}" curl -fsS -m 10 -H 'Host: shop.test' "http://192.168.77.${1#n}/"; } # NODE
ask_store() { "${outside[@]}" curl -fsS -m 3 "http://192.168.77.${1#n}:8081/$2"; }          # NODE PATH

open_site() { # NODE-OF-THE-STORE
	mkdir "$work_dir/shop" "$work_dir/shop/web" && cd "$work_dir/shop" || exit
	printf '%s\n' '#!/bin/sh' 'echo "$RELEASE" >/tmp/index.html && exec httpd -f -v -h /tmp' >web/serve
	printf '%s\n' 'FROM busybox' 'COPY --chmod=755 serve /' 'CMD ["/serve"]' >web/Dockerfile
	cat >compose.yml <<'YML'
services:
  web:
    image: shop-web
    stop_signal: SIGKILL
    stop_grace_period: 1s
    environment: [RELEASE]
    x-http: {host: shop.test, port: 80, certificate: none}
    deploy: {replicas: 3}
  store:
    image: busybox
    restart: always
    stop_signal: SIGKILL
    command: httpd -f -h /www
    ports: ["0.0.0.0:8081:80"]
    volumes: [data:/www/data]
    configs: [{source: add, target: /www/cgi-bin/add, mode: 0755}]
    deploy: {placement: {constraints: ["node.hostname == $STORE"]}}
configs:
  add:
    content: |
      #!/bin/sh
      echo
      echo "$$QUERY_STRING" >>/www/data/rows && sync /www/data/rows /www/data && echo stored
volumes: {data: {}}
YML
	echo "STORE=$1" >.env
	: >posts
	"${outside[@]}" python3 "$integration_dir/webhook.py" 8000 "$PWD" 2>/dev/null &
	background_pids+=($!)
	check "a webhook is added" laptop update --webhook-add http://192.168.77.254:8000/posts --webhook-only alert
	check "the image is built" laptop image build -t shop-web web
	check "the site is deployed" deploy 1
	check "nothing needs attention" within 30 laptop status
}

start_judges() { # NODE: the one that they connect to
	check "the site answers" within 30 output_is 1 visit "$1"
	while sleep 0.5; do visit "$1" 2>&1 || echo failed; done >visits &
	visitor_pid=$!
	for ((row = 1; ; row++)); do
		[ "$(ask_store "$1" "cgi-bin/add?$row" 2>&1)" != stored ] || echo "$row"
		sleep 0.5
	done >acknowledged &
	writer_pid=$!
	background_pids+=("$visitor_pid" "$writer_pid")
	check "writes are acknowledged" within 10 test -s acknowledged
}
stop_visitor() {
	kill "$visitor_pid"
	echo "-- $(grep -cx failed visits) visits failed, and $(grep -cx '[0-9]' visits) succeeded"
}
list_lost_rows() { ask_store "$1" data/rows >rows && comm -23 <(sort acknowledged) <(sort rows); } # NODE
check_writer() { # NODE
	check "writes go on" within 30 output_differs "$(wc -l acknowledged)" wc -l acknowledged
	kill "$writer_pid"
	check "none of $(wc -l <acknowledged) acknowledged writes is lost" within 10 output_is "" list_lost_rows "$1"
}
