#!/bin/bash
# Test: functional, 150 s
# Tests certificates from an ACME authority and from secrets. The authority is pebble, on the lab's switch. It also
# plays the only name server, and the lab has no way out.
# shellcheck disable=SC2016,SC2317
set -uo pipefail
LAB=${LAB:-acme}
command -v pebble >/dev/null || { echo "skipped: pebble is not installed"; exit 77; }
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
switch=192.168.77.254
in_switch=(nsenter --net="/run/netns/swl-$LAB")

request() { "${in_switch[@]}" curl -fsS -m 60 --noproxy '*' "$@"; }
fetch() { request --cacert "$work_dir/roots" --connect-to "::192.168.77.${1#n}:" "https://$2/" "${@:3}"; } # NODE HOST
serial() { fetch "$@" -o /dev/null -w '%{certs}' | grep -i 'serial number'; }
is_renewed() { local now; now=$(serial "$1" "$2") && [ "$now" != "$3" ]; } # NODE HOST OLD-SERIAL
point() { request -d "{\"host\": \"$1\", \"addresses\": [\"$2\"]}" http://$switch:8055/add-a; }
orders() { grep -c 'Added order' "$work_dir/pebble${1:-1}.log"; }
explains() { within 30 output_matches "$1" ctl n1 explain s_web; }
uacme_runs() { pgrep -f "uacme .*/swarm-lab/$LAB/$1/"; } # NODE
self_signed() { # FILE SUBJECT-ALT-NAME: writes FILE.crt, FILE.key, and both as FILE.pem
	local f=$work_dir/$1
	openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj "/CN=$1" -addext "subjectAltName=$2" \
		-keyout "$f.key" -out "$f.crt" 2>/dev/null
	cat "$f.crt" "$f.key" >"$f.pem"
}
trust_pebble() { request --cacert "$work_dir/api.crt" "https://$switch:1500$1/roots/0" >>"$work_dir/roots"; }
start_pebble() { # NUMBER LIFETIME-IN-SECONDS [MORE-SETTINGS]
	cat >"$work_dir/pebble$1.json" <<JSON
{"pebble": {"listenAddress": "$switch:1400$1", "managementListenAddress": "$switch:1500$1", "httpPort": 80,
  "tlsPort": 443, "certificate": "$work_dir/api.crt", "privateKey": "$work_dir/api.key", "certificateValidityPeriod": $2${3:-}}}
JSON
	PEBBLE_VA_NOSLEEP=1 "${in_switch[@]}" pebble -config "$work_dir/pebble$1.json" -dnsserver $switch:53 \
		>"$work_dir/pebble$1.log" 2>&1 &
	background_pids+=($!)
	check "pebble $1 runs" within 30 trust_pebble "$1"
}
# The hook's script is the config `hook`.
deploy() { # ROUTES
	cat >"$work_dir/s.yml" <<YML
services:
  web: { image: nginx, expose: [80], x-http: [$1] }
  dns: { image: busybox, command: [sh, /hook], configs: [hook], deploy: { replicas: 0 } }
configs: { hook: { file: $work_dir/hook } }
secrets: { own: { file: $work_dir/own.pem }, users: { file: $work_dir/users } }
YML
	ctl n1 stack deploy -c "$work_dir/s.yml" s
}
cat >"$work_dir/hook" <<SH
case \$1/\$2/\$3 in
*/broken.example.com) exit 3 ;;
begin/dns-01/*) action=set-txt ;;
done/dns-01/*) action=clear-txt ;;
esac
body="{\"host\": \"_acme-challenge.\$3.\", \"value\": \"\$5\"}"
printf 'POST /%s HTTP/1.0\r\nContent-Length: %d\r\n\r\n%s' \$action \${#body} "\$body" | nc $switch 8055 | grep 200
SH

start_lab 3 3
ctl n1 update --http-authority https://$switch:14001/dir --http-email ops@example.com >/dev/null || exit 1
self_signed api IP:$switch
self_signed own DNS:own.example.com
self_signed next 'DNS:*.example.com'
echo "ann:$(openssl passwd -apr1 secret)" >"$work_dir/users"
"${in_switch[@]}" pebble-challtestsrv -dns01 $switch:53 -management $switch:8055 -http01 $switch:80 -https01 '' \
	-tlsalpn01 '' -defaultIPv4 '' -defaultIPv6 '' >"$work_dir/dns.log" 2>&1 &
background_pids+=($!)
echo "nameserver $switch" >"$run_dir/resolv.conf"
chmod 644 "$work_dir/api.crt"
for node in n1 n2 n3; do on_node $node mount --bind "$work_dir/api.crt" /etc/ssl/certs/ca-certificates.crt; done
check "the name server runs" within 10 point app.example.com 192.168.77.2

echo "== the first certificate"
own='{ host: own.example.com, certificate: own }'
check "a deploy does not wait for the authority" deploy "app.example.com, nowhere.example.com, app.lan, $own"
check "explain says that it is away" explains "the authority can't be reached.*14001"
check "and that a name has no address" explains "nowhere.example.com has no address"
start_pebble 1 86400
for node in n1 n2 n3; do check "$node serves a valid certificate" within 40 fetch $node app.example.com; done
check "it took one order" output_is 1 orders
check "no key is among uacme's files" output_is "" grep -rl 'PRIVATE KEY' "/var/lib/swarm-lab/$LAB"/n?/manager/acme

echo "== the internal CA, and secrets"
ctl n1 http ca >"$work_dir/internal.crt"
check "app.lan has the internal CA's certificate" fetch n2 app.lan --cacert "$work_dir/internal.crt"
check "a secret's certificate is served" fetch n2 own.example.com --cacert "$work_dir/own.crt"
check "the secret can't be removed" output_matches "in use" not ctl n1 secret rm s_own
check "but updated" ctl n1 secret update s_own "$work_dir/next.pem"
check "and the nodes follow" within 10 fetch n2 own.example.com --cacert "$work_dir/next.crt"
cat "$work_dir/own.crt" "$work_dir/next.key" >"$work_dir/own.pem"
check "a wrong key is refused with its place" output_matches 's.yml:2:[0-9]+: .*key does not match' not deploy "$own"

echo "== a name that leads to another host"
point other.example.com $switch
check "it is deployed" deploy other.example.com
check "explain names the address" explains "leads to $switch, where something other.*the authority said"
check "after one order" output_is 2 orders
check "it is deployed again" deploy other.example.com
failures() { cat "$run_dir"/n?/agent.log | grep -c "can't obtain a certificate.*other.example.com"; }
check "which brings a second try" within 30 output_is 2 failures

echo "== wildcards"
routes='app.example.com, other.example.com, "*.apps.example.com", "*.broken.example.com"'
check "they are deployed" deploy "$routes"
check "explain asks for a hook" explains "http-dns-hook"
ctl n1 update --http-dns-hook s_dns >/dev/null
check "the hook brings a certificate" within 40 fetch n3 one.apps.example.com
check "and removes its record" within 20 grep -q 'Removed.*_acme-challenge.apps' "$work_dir/dns.log"
check "a hook's failure is explained" explains "the DNS hook failed.*service logs s_dns_run"
check "a name that has come back is served" fetch n1 app.example.com
check "neither it nor the failing name was ordered again" output_is 5 orders

echo "== the leader dies between order and certificate"
# The leader finds the name in its hosts file, whereas pebble waits for the stopped name server.
point late.example.com 192.168.77.3
echo "192.168.77.3 late.example.com" >>"$run_dir/hosts"
leader=$(current_leader n1)
kill -STOP "${background_pids[0]}"
deploy late.example.com >/dev/null 2>&1 &
check "the order is placed" within 30 output_is 6 orders
"$lab_script" kill "$leader" manager
kill -CONT "${background_pids[0]}"
wait $!
eab_key=$(openssl rand -hex 32)
start_pebble 2 18 ", \"externalAccountBindingRequired\": true, \"externalAccountMACKeys\": {\"kid\": \"$eab_key\"}"
check "a certificate comes all the same" within 40 fetch n2 late.example.com
check "for one more order" output_is 7 orders
check "the dead leader's uacme has ended" within 20 exits_with 1 uacme_runs "$leader"

echo "== another authority, whose certificates last 18 seconds"
challenge=http://192.168.77.3/.well-known/acme-challenge/token
answers_anew() { local now; now=$(request "$challenge") && [ "$now" != "$1" ]; }
old=$(request "$challenge")
check "the cluster's CA is rotated" ctl n1 ca rotate
check "which replaces the account" within 20 answers_anew "$old"
old=$(serial n2 late.example.com)
check "the authority is changed" within 20 ctl n1 update --http-authority https://$switch:14002/dir
check "explain asks for a binding" explains "requires an external account binding.*--http-eab-secret"
check "a missing secret is refused" output_matches "eab does not exist" not ctl n1 update --http-eab-secret eab
echo "kid:$(openssl rand -hex 32)" >"$work_dir/eab"
ctl n1 secret create eab "$work_dir/eab" >/dev/null
check "a binding is set" ctl n1 update --http-eab-secret eab
check "a wrong key is explained" explains "with --http-eab-secret: the authority said"
check "its secret can't be removed" output_matches "in use by --http-eab-secret" not ctl n1 secret rm eab
echo "kid:$eab_key" >"$work_dir/eab"
check "but corrected" ctl n1 secret update eab "$work_dir/eab"
check "the certificate is replaced" within 30 is_renewed n2 late.example.com "$old"
old=$(serial n2 late.example.com)
{
	until [ -e "$work_dir/renewed" ] || [ ! -d "$work_dir" ]; do
		printf 'HEAD / HTTP/1.1\r\nHost: late.example.com\r\n\r\n'
		sleep 1
	done
	printf 'HEAD /last HTTP/1.1\r\nHost: late.example.com\r\nConnection: close\r\n\r\n'
} | "${in_switch[@]}" timeout 300 openssl s_client -quiet -connect 192.168.77.2:443 -servername late.example.com \
	>"$work_dir/kept" 2>&1 &
for node in n2 n1 n3; do check "$node serves its renewal" within 30 is_renewed $node late.example.com "$old"; done
touch "$work_dir/renewed"
check "a connection has lasted through it" within 10 grep -q '^HTTP/1.1 404' "$work_dir/kept"
check "the binding's key is in no log" exits_with 1 grep -qF "$eab_key" "$run_dir"/n?/*.log

echo "== a busy authority"
"${in_switch[@]}" python3 - $switch "$work_dir/api.pem" <<'PY' 2>"$work_dir/busy.log" &
import http.server, json, ssl, sys
url = f"https://{sys.argv[1]}:14003/"
answers = {"/dir": (200, {name: url + name for name in ("newNonce", "newAccount", "newOrder")}),
           "/newNonce": (204, {}), "/newAccount": (200, {"status": "valid", "contact": ["mailto:ops@example.com"]}),
           "/newOrder": (503, {"type": "urn:ietf:params:acme:error:rateLimited", "detail": "Service busy"})}
class Busy(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        status, body = answers[self.path]
        text = b"" if status == 204 else json.dumps(body).encode()
        self.send_response(status)
        for header in {"Content-Type": "application/problem+json" if status == 503 else "application/json",
                       "Content-Length": len(text), "Replay-Nonce": "n", "Location": url, "Retry-After": 1}.items():
            self.send_header(*header)
        self.end_headers()
        self.wfile.write(text)
    do_POST = do_GET
server, tls = http.server.HTTPServer((sys.argv[1], 14003), Busy), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
tls.load_cert_chain(sys.argv[2])
server.socket = tls.wrap_socket(server.socket, server_side=True)
server.serve_forever()
PY
background_pids+=($!)
check "it listens" within 30 output_matches :14003 "${in_switch[@]}" ss -Hltn
ctl n1 update --http-authority https://$switch:14003/dir >/dev/null
check "explain quotes it" explains "the authority said: Service busy"
check "without advice about wildcards" output_lacks wildcard ctl n1 explain s_web
refusals() { cat "$run_dir"/n?/agent.log | grep -c "can't obtain a certificate.*Service busy"; } # uacme 1.8 asks thrice
for n in 2 3; do # Two failures would have used up the hour's allowance.
	deploy late.example.com >/dev/null 2>&1
	check "try $n is allowed" within 30 output_is $n refusals
done

echo "== behind a CDN that redirects to HTTPS, and does not verify the nodes"
cdn=192.168.77.253
cat >"$work_dir/cdn.cfg" <<CFG
listen cdn
  mode http
  timeout connect 5s
  timeout client 30s
  timeout server 30s
  bind $cdn:80
  bind $cdn:443 ssl crt $work_dir/next.pem
  http-request redirect location https://%[req.hdr(host),field(1,:)]%[path] unless { ssl_fc }
  option forwardfor
  http-request set-header X-Forwarded-Proto https
  server n2 192.168.77.2:443 ssl verify none sni req.hdr(host),field(1,:)
CFG
"${in_switch[@]}" ip address add $cdn/32 dev lo
"${in_switch[@]}" haproxy -db -f "$work_dir/cdn.cfg" >"$work_dir/cdn.log" 2>&1 &
background_pids+=($!)
for name in cdn guarded moved; do point $name.example.com $cdn; done
check "the CDN redirects" within 10 output_is 302 request -o /dev/null -w '%{http_code}' http://$cdn/
cp "$work_dir/next.pem" "$work_dir/own.pem"
check "the routes are deployed" deploy "cdn.example.com, $own, { host: plain.example.com, certificate: none },
    { host: guarded.example.com, path: /admin, allow: [203.0.113.7], rate: 1/h, password: users },
    { host: moved.example.com, redirect: cdn.example.com }"
ctl n1 update --http-trusted-proxies $switch,$cdn --http-authority https://$switch:14002/dir >/dev/null
has_certificate() { fetch n1 "$1" --no-fail -o /dev/null; }
for name in cdn guarded moved; do
	check "$name.example.com gets its first certificate" within 40 has_certificate $name.example.com
done
old=$(serial n1 cdn.example.com)
check "which is renewed" within 40 is_renewed n1 cdn.example.com "$old"
ask_n1() { request -k --no-fail --connect-to ::192.168.77.1: "$@"; }
path=/.well-known/acme-challenge/token
check "the guard still holds" output_is 403 ask_n1 -o /dev/null -w '%{http_code}' https://guarded.example.com/admin
check "a host with a secret gets its own challenges" output_matches nginx ask_n1 -L http://own.example.com$path
check "as does one without a certificate" output_matches nginx ask_n1 http://plain.example.com$path
check "the internal CA takes over" ctl n1 update --http-authority internal
check "and then every host does" within 10 output_matches nginx ask_n1 https://cdn.example.com$path
finish_test
