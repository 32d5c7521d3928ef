# What the tests and the benchmark of x-http share. Source it after ../../lib.sh.
# shellcheck shell=bash disable=SC2154

outside() { nsenter --net="/run/netns/swl-$LAB" "$@"; }
peer() { outside /usr/bin/python3 "$integration_dir/route/http/peer.py" "$@"; }
proxy_pid() { cut -d ' ' -f 2 "$run_dir/$1/run/http/proxy.pid"; } # NODE

fetch() { # NODE URL [CURL-OPTION...]: sends the request to that node, from outside
	outside curl -sSg -m 60 --noproxy '*' --path-as-is --cacert "$work_dir/ca.pem" \
		--connect-to "::192.168.77.${1#n}:" "${@:2}"
}
status_of() { fetch "$@" -o /dev/null -w '%{http_code}'; }
trust_cluster() { ctl n1 http ca >"$work_dir/ca.pem"; }

# Deploys the services on standard input as the stack NAME. They can merge in *web, an nginx that describes each
# request on port 80, and over TLS on port 443. Port 82 accepts a WebSocket, and echoes what it gets.
deploy() { # NAME [OPTION...]
	[ -e "$work_dir/task.pem" ] || openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=task \
		-keyout - 2>/dev/null >"$work_dir/task.pem"
	cat - /dev/fd/3 3<&0 >"$work_dir/$1.yml" <<YML
configs:
  site: { file: $integration_dir/route/http/site.conf }
  echo: { file: $integration_dir/route/http/echo }
  pem: { file: $work_dir/task.pem }
x-web: &web
  image: nginx
  command: sh -c 'nc -ll -p 82 -e sh /echo & exec nginx -g "daemon off;"'
  configs: [{ source: site, target: /etc/nginx/conf.d/default.conf }, echo, pem]
services:
YML
	ctl n1 stack deploy --prune -c "$work_dir/$1.yml" "${@:2}" "$1"
}

# Sends GET and POST over HTTP/1.1 and HTTP/2, on kept connections, spread over the nodes.
start_load() { # HOST REQUESTS-PER-SECOND NODE...
	local nodes=("${@:3}") kind options i=0
	load_pids=()
	for kind in "-m GET" "-m POST -d body" "-h2 -m GET" "-h2 -m POST -d body"; do
		read -ra options <<<"$kind"
		nsenter --net="/run/netns/swl-$LAB" hey -z 1h -c 5 -q $(($2 / 20)) -t 60 -host "$1" "${options[@]}" \
			"https://192.168.77.${nodes[i % ${#nodes[@]}]#n}/${load_path-}" >"$work_dir/load$i" 2>&1 &
		load_pids+=($!) background_pids+=($!) i=$((i + 1))
	done
}
stop_load() { # prints "F of N requests failed", and succeeds if there were requests and none failed
	kill -INT "${load_pids[@]}"
	wait "${load_pids[@]}"
	awk 'FNR == 1 { in_errors = 0 }
		/responses$/ { total += $2; if ($1 != "[200]") { failed += $2; print FILENAME, $0 } }
		/^Error distribution/ { in_errors = 1 }
		in_errors && /^  \[/ { print; gsub(/[][]/, "", $1); failed += $1; total += $1 }
		END { printf "%d of %d requests failed\n", failed, total; exit failed > 0 || total == 0 }' "$work_dir"/load?
}
update_often() { # SERVICE COUNT
	local i
	for ((i = 0; i < $2; i++)); do ctl n1 service update -q --update-monitor 100ms --force "$1" >/dev/null || return; done
}

door_client() { outside /usr/bin/python3 "$integration_dir/route/http/door_client.py" "$@"; }
host_program_mounts() { # prints the items of "volumes" with which a container can run this host's programs
	local directory
	for directory in /usr /lib /lib64; do
		[ ! -d $directory ] || echo "      - $directory:$directory:ro"
	done
}
# Prints the keys of a service that runs door_server.py, with this host's Python. Give them to `deploy`.
door_server_keys() {
	printf '    image: busybox\n    init: true\n    command: /usr/bin/python3 /door_server.py /pem\n    configs: [pem]\n    volumes:\n'
	host_program_mounts
	echo "      - $integration_dir/route/http/door_server.py:/door_server.py:ro"
}

use_oauth2_proxy() { # sets $oauth2_proxy
	oauth2_proxy=$repo_dir/build/oauth2-proxy/bin/oauth2-proxy
	[ -x "$oauth2_proxy" ] ||
		micromamba create -qy -p "$repo_dir/build/oauth2-proxy" --override-channels -c conda-forge oauth2-proxy ||
		{ echo "skipped: micromamba can't install oauth2-proxy"; exit 77; }
}
# Prints the keys of a service that runs it as its manual describes for Traefik, with a static upstream. The provider
# is never contacted, because the user ann logs in with a password.
oauth2_proxy_keys() {
	echo "ann:{SHA}$(printf sesame | openssl sha1 -binary | base64)" >"$work_dir/htpasswd"
	cat <<YML
    image: busybox
    volumes:
$(host_program_mounts)
      - $oauth2_proxy:/oauth2-proxy:ro
      - $work_dir/htpasswd:/htpasswd:ro
    command: >-
      /oauth2-proxy --http-address=0.0.0.0:4180 --upstream=static://202 --reverse-proxy --set-xauthrequest
      --skip-provider-button --provider=github --login-url=https://provider.test/authorize --client-id=a --client-secret=b
      --email-domain=* --cookie-secret=0123456789abcdef --htpasswd-file=/htpasswd --request-logging=false
YML
}
log_in() { # HOST: prints ann's session cookie
	fetch n1 "https://$1/oauth2/sign_in" -d 'username=ann&password=sesame' -o /dev/null -w '%header{set-cookie}' |
		grep -o '^_oauth2_proxy=[^;]*'
}
