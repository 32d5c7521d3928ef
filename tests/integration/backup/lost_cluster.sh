#!/bin/bash
# Test: functional, 140 s
# Three projects are backed up to S3, with the cluster's state. "init --from-target" is rehearsed beside them, from a laptop
# over ssh. Then all nodes and checkouts are deleted, and the same command brings the sites back on one new host.
# It needs rclone's S3 server, from the PATH or from build/rclone:
#
#   micromamba create -p build/rclone -c conda-forge rclone
# shellcheck disable=SC2016,SC2317
set -uo pipefail
LAB=${LAB:-lostall}
. "$(dirname "$(readlink -f "$0")")/../lib.sh"

PATH=$repo_dir/build/rclone/bin:$PATH
output_matches auth-key rclone serve s3 --help >/dev/null || { echo "skipped: no rclone that serves S3"; exit 77; }
# shellcheck source=tests/integration/install/ssh/servers.sh
. "$integration_dir/install/ssh/servers.sh"
# shellcheck source=tests/integration/install/ssh/lost.sh
. "$integration_dir/install/ssh/lost.sh"

# The servers take nothing but ssh from the laptop's address, so these two run beside the registry.
beside_registry=(nsenter --net="/run/netns/swl-$LAB-reg")
mkdir s3
"${beside_registry[@]}" rclone serve s3 -q --addr 192.168.77.250:9000 --auth-key key-name,key-secret s3 &
background_pids+=($!)
touch posts
"${beside_registry[@]}" python3 - <<'PY' &
from http.server import BaseHTTPRequestHandler, HTTPServer
class Hook(BaseHTTPRequestHandler):
    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        with open("posts", "a") as posts:
            print(self.client_address[0], body.decode(), file=posts)
        self.send_response(204)
        self.end_headers()
    def log_message(self, *args):
        pass
HTTPServer(("192.168.77.250", 9001), Hook).serve_forever()
PY
background_pids+=($!)
repository=s3:http://192.168.77.250:9000/acme
printf 'AWS_ACCESS_KEY_ID=key-name\nAWS_SECRET_ACCESS_KEY=key-secret\n' >s3.env
echo other >wrong

restore() { init root@n3 --from-target "$repository" --password-file pw --credentials s3.env "$@"; }
visit() { on_node "$1" curl -sS -m 10 --noproxy '*' --connect-to "::192.168.77.${1#n}:" "http://$2"; } # NODE HOST/PATH
write_to() { client exec "$1" sh -c "echo $3 >>$2"; }                                                 # SERVICE FILE LINE
posts_from() { grep "^192.168.77.${1#n} " posts; }
count_runs() { client service ps blog_tick --format '{{.Node}}' | grep -cx "$1"; } # NODE

mkdir -p shop blog/public wiki
printf 'FROM busybox\nRUN mkdir /www && echo built >/www/index.html\n' >shop/Dockerfile
cat >shop/compose.yaml <<'YML'
x-swarm-backup: {to: offsite}
services:
  db:
    image: busybox
    init: true
    command: sh -c 'sleep 1; exec httpd -f -h /data'
    volumes: [rows:/data]
    healthcheck: {test: "nc 127.0.0.1 80 -e true", interval: 0.5s, retries: 20}
  web:
    build: .
    init: true
    # It gives up for good if it starts before the database.
    command: sh -c 'nc db 80 -e true || exec sleep 1000; exec httpd -f -h /www'
    depends_on: {db: {condition: service_healthy}}
    volumes: [uploads:/www/uploads]
    x-http: {host: "shop.test:80", certificate: none}
volumes: {rows: {}, uploads: {}}
YML
echo sent >blog/public/index.html
cat >blog/compose.yaml <<'YML'
x-swarm-backup: {to: offsite}
services:
  web:
    image: busybox
    init: true
    command: httpd -f -h /www
    volumes: ["./public:/www/public:ro", ./comments:/www/comments]
    x-http: {host: "blog.test:80", certificate: none}
  tick:
    image: busybox
    command: "true"
    x-cron: {cron: "*/3 * * * * *"}
YML
echo hush >wiki/token
cat >wiki/compose.yaml <<'YML'
x-swarm-backup: {to: offsite}
services:
  web:
    image: busybox
    init: true
    command: sh -c 'cp /run/secrets/token /www; exec httpd -f -h /www'
    volumes: [/www/pages]
    secrets: [token]
    x-http: {host: "wiki.test:80", certificate: none}
secrets: {token: {file: token}}
YML

write_everywhere() { # LINE
	write_to shop_db /data/rows "$1" && write_to shop_web /www/uploads/list "$1" &&
		write_to blog_web /www/comments/list "$1" && write_to wiki_web /www/pages/list "$1"
}
back_up_all() { client stack backup shop && client stack backup blog && client stack backup wiki; }
sites_show() { # NODE LINES
	output_is built visit "$1" shop.test/ && output_is "$2" visit "$1" shop.test/uploads/list &&
		output_is "$2" ctl "$1" exec shop_db cat /data/rows &&
		output_is sent visit "$1" blog.test/public/ && output_is "$2" visit "$1" blog.test/comments/list &&
		output_is hush visit "$1" wiki.test/token && output_is "$2" visit "$1" wiki.test/pages/list
}
state_is_saved() { output_matches '^saved .* UTC$' client backup-target ls --format '{{.Cluster}}'; }

echo "== production"
check "a cluster is created" init --dispatcher-heartbeat 3s root@n1
check "it gets a worker" client node add "${host_options[@]}" root@n2
check "a target keeps the cluster" within 10 \
	client backup-target create offsite "$repository" --password-file pw --credentials s3.env --keep-cluster
check "events go to a webhook" client update --webhook-add http://192.168.77.250:9001/
client node update --availability pause n1 >/dev/null
check "shop is deployed on the worker" up shop
client node update --availability active n1 >/dev/null
check "blog is deployed" up blog
check "wiki is deployed" up wiki
check "each project gets data" write_everywhere first
check "each is backed up" within 60 back_up_all
check "the state is saved" within 60 state_is_saved

[ $has_failed = 0 ] || finish_test

echo "== bad input"
check "a wrong password" output_matches "password does not open" not restore --password-file wrong
check "a repository that is not there" output_matches "no repository" not restore --from-target "${repository}2"
check "neither has created a cluster" output_matches "Swarm: inactive" ctl n3 info

echo "== a rehearsal"
for node in n1 n2; do
	on_node $node nft 'table inet seen { chain input { type filter hook input priority -20; ip saddr 192.168.77.3 counter; }; }'
done
packets_from_n3() { for node in n1 n2; do on_node "$node" nft list table inet seen | grep -oP 'packets \K\d+'; done | xargs; }
check "it restores without starting" output_matches "run: swarmctl cluster start" restore --no-start
check "nothing runs" output_is 0 count_containers n3
check "status says so" output_matches "No service runs" status
check "the same command goes on" restore
cp out rehearsal.out
check "it restores no project twice" output_is 0 grep -c "^Restoring snapshot" rehearsal.out
check "the sites answer" sites_show n3 first
check "production's do too" sites_show n1 first
check "its nodes got no packet" output_is "0 0" packets_from_n3
check "no password is left on the host" output_is "" find "$run_dir/n3/run" -name 'init.*'
destroy n3
"$lab_script" reboot n3
start_sshd n3
client context use n1 >/dev/null

echo "== everything is lost"
check "each project gets more data" write_everywhere second
check "each is backed up again" within 60 back_up_all
check "a write comes too late" write_everywhere third
destroy n1 n2
rm -r shop blog wiki .config
check "one command brings it back" restore
cp out restore.out
check "the sites have every write up to the last backup" sites_show n3 $'first\nsecond'
check "the command says how to resume" grep -x "    swarmctl cluster resume" restore.out
check "the old nodes are down" output_is "n1=Down n2=Down n3=Ready" eval "client node ls --format '{{.Hostname}}={{.Status}}' | sort | xargs"

echo "== the pause"
check "status names it" output_matches "restored cluster is paused" status
check "status knows of no newer backup, and advises no promotion" output_lacks "newer backup|volume promote" status
check "a write after the restore" write_everywhere fourth
check "the command can be repeated" restore
check "that replaces nothing" sites_show n3 $'first\nsecond\nfourth'
check "no scheduled job has run" output_is 0 count_runs n3
check "no event was posted" output_is "" posts_from n3
check "the cluster is resumed" output_matches "run again" client cluster resume
check "the job runs" within 20 output_matches '^[1-9]' count_runs n3
check "a new event" client config create probe pw
check "it is posted" within 20 output_matches "config create probe" posts_from n3
check "those of the pause are not" output_lacks "cluster recover|node down" posts_from n3
check "a project is backed up from the new host" within 60 client stack backup shop
check "the command now refuses" output_matches "already in a cluster" not restore

finish_test
