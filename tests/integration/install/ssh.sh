#!/bin/bash
# Test: journey, 100 s
# Sets up, uses and upgrades a cluster from a laptop that can reach only port 22 of the nodes.
# sshd and install.sh are real. The lab has no systemd, so the archives hold only a setup script
# that switches a node to other programs. tests/machines installs real packages.
set -uo pipefail
LAB=${LAB:-ssh}
. "$(dirname "$(readlink -f "$0")")/../lib.sh"

export SWARM_AGENT_OPTIONS="--docker-engine $work_dir/docker.sock ${SWARM_AGENT_OPTIONS:-}"
# shellcheck source=tests/integration/install/ssh/servers.sh
. "$integration_dir/install/ssh/servers.sh"
mkdir app

make_release slow 0.7.0 "rm /usr/local/bin/swarmctl; touch $work_dir/begun; flock $work_dir/gate true"
make_release next 0.8.0 "LAB=$LAB $lab_script upgrade \$(uname -n) $bin/next"
make_release broken 0.8.0 true
sed -e "s|^@SOURCE@|URIs: file://$work_dir/next|" -e "s|^@CHECKSUMS@|$(<next/SHA256SUMS)|" \
	"$repo_dir/deploy/install.sh" >next/install.sh
cp -r first damaged
truncate -s -1 damaged/*.gz

on_laptop=(nsenter --net="/run/netns/swl-$LAB" env -i HOME="$work_dir"
	PATH="$work_dir/bin:$PATH" SSH_ASKPASS=askpass SSH_ASKPASS_REQUIRE=force timeout 300)
client() { "${on_laptop[@]}" "$bin/swarmctl" "$@"; }
init() { client init --method archive --skip-check clock --docker-stand-in "$@"; }
add() { client node add --method archive --skip-check clock "$@"; }
versions() { client node ls --format '{{.Hostname}}={{.EngineVersion}}' 2>"$work_dir/warnings" | sort | xargs; }
context_hosts() { sed 's/.*@//' .config/swarm/contexts/n1.ctx | xargs; }

echo "== bad input"
echo "* $(<user_key.pub)" >known_hosts
check "a wrong host key" output_matches "Host key verification failed" not init --release first root@n1
echo "* $(<host_key.pub)" >known_hosts
check "no sudo" output_matches "sudo without a password" not init --release first guest@n1
printf '#!/bin/sh\necho "Please log in as debian"\nexit 142\n' >refusing-ssh
chmod +x refusing-ssh
check "a cloud image's advice is shown" output_matches "log in as debian" not init --release first --ssh ./refusing-ssh root@cloud
printf 'Host n3\n\tRemoteCommand tmux\n' >>ssh_config # must not get in the way when n3 is added
check "a host name that looks like an option" \
	output_matches "hostname contains invalid characters|could not resolve hostname" not init --release first -- '-oProxyCommand=touch ran'
check "a host name with shell characters" \
	output_matches "hostname contains invalid characters|could not resolve hostname" not init --release first 'n1;touch ran'
check "neither name was run" test ! -e ran
printf '#!/bin/sh\necho s390x\n' | install /dev/stdin n1-bin/dpkg
check "an unknown architecture" output_matches "unsupported architecture s390x" not init --release first root@n1
rm n1-bin/dpkg
check "a damaged archive" output_matches "is damaged" not init --release damaged root@n1
exec 7>gate
flock 7
init --release slow root@n1 >cut.out 2>&1 &
check "an installation begins" within 30 test -e begun
cut_connections n1
check "a cut connection fails the command" exits_with 1 wait $!
check "the error says so" grep -q "was cut" cut.out
flock -u 7

echo "== setting up"
python3 - <<'PY' & # a stand-in for a Docker that runs a stack
import socketserver
class Docker(socketserver.StreamRequestHandler):
    def handle(self):
        while self.rfile.readline().strip():
            pass
        self.wfile.write(b'HTTP/1.0 200 OK\r\n\r\n[{"Labels": {"com.docker.stack.namespace": "old"}}]')
socketserver.UnixStreamServer("docker.sock", Docker).serve_forever()
PY
docker_pid=$!
background_pids+=($!)
within 10 test -S docker.sock
check "init works after all that" init --release first ssh://root@n1:22
cp out init.out
check "it advises adopt, since Docker runs something" grep 'Next, run "swarmctl adopt"' init.out
kill $docker_pid
rm docker.sock
check "a host that is in a cluster" output_matches "already in a cluster" not init root@n1
client --context ssh://patient@n1 node ls >patient.out 2>&1 &
patient_pid=$!
check "a manager is added from the same release" add --role manager root@n2
# On n3, the user appears to be root only under a stand-in for sudo.
install /dev/stdin n3-bin/id <<'SCRIPT'
#!/bin/sh
echo "${UID_UNDER_SUDO:-1000}"
SCRIPT
install /dev/stdin n3-bin/sudo <<'SCRIPT'
#!/bin/sh
[ "$1" = -n ] && shift && touch /usr/local/bin/sudo.used &&
	exec env -u SSH_CONNECTION UID_UNDER_SUDO=0 "$@"
SCRIPT
check "a worker is added" add root@n3
cp out added.out
check "it advertises the address that leads to the manager" grep -q "advertising 192.168.77.3" added.out
check "sudo was used" test -e n3-bin/sudo.used
check "adding it again is harmless" output_matches "already in the cluster" add root@n3
check "the context lists the managers" output_is "n1:22 n2" context_hosts
check "the worker is promoted" client node promote n3
check "the context follows" output_is "n1:22 n2 n3" context_hosts

echo "== commands"
echo hello >app/index.html
printf 'FROM busybox\nRUN echo built >/built\n' >app/Dockerfile
cat >app/compose.yaml <<'YML'
services:
  web:
    build: .
    init: true
    command: sh -c 'cat /built; exec httpd -f -h /www'
    volumes: ["./index.html:/www/index.html:ro"]
YML
check "up builds, and sends project files" client up -d -f app/compose.yaml
check "compose run passes input" output_matches '^typed$' client compose -f app/compose.yaml run --rm --entrypoint cat web <<<typed
check "compose ps" output_is running client compose -f app/compose.yaml ps --format '{{.State}}' web
check "logs" within 30 output_matches built client service logs app_web
head -c 3000000 /dev/urandom >blob
round_trip() { client exec -i app_web cat <blob >echoed && cmp blob echoed; }
check "exec carries data both ways" round_trip
check "cp" client cp app_web:/built copied
check "the copy is whole" output_is built cat copied
"${on_laptop[@]}" "$bin/swarmctl" port-forward app_web 8099:80 >/dev/null &
background_pids+=($!)
check "port-forward" within 30 output_is hello "${on_laptop[@]}" curl -s http://127.0.0.1:8099/
"${on_laptop[@]}" "$bin/swarmctl" dashboard >dashboard.link 2>/dev/null &
background_pids+=($!)
check "the dashboard starts" within 30 test -s dashboard.link
check "the dashboard reaches a manager" output_matches app_web \
	"${on_laptop[@]}" python3 "$integration_dir/dashboard_client.py" "$(<dashboard.link)" Overview '{"once":true}'
# On n1, the check of the login now ends only once the tunnel has started, so a tunnel that waits for it fails.
rm n1-bin/swarmctl
install /dev/stdin n1-bin/swarmctl <<SCRIPT
#!/bin/sh
case \$* in
"dial-stdio --check manager") timeout 30 sh -c 'until [ -e $work_dir/dialed ]; do sleep 0.01; done' || exit ;;
"dial-stdio manager") touch $work_dir/dialed ;;
esac
exec $bin/swarmctl "\$@"
SCRIPT
check "the tunnel opens while the login is checked" output_matches app_web client --context ssh://root@n1:22 service ls
ln -sf "$bin/swarmctl" n1-bin/
check "backup" client cluster backup --passphrase-file user_key.pub backup
check "info reaches the agent" output_matches "Is Manager: true" client info
check "all of that took one login, after the one that was cut" output_is 2 grep -c "Accepted.* for root" n1.log
wait $patient_pid
check "a slow prompt is not cut off" grep -q Leader patient.out
if command -v docker >/dev/null; then
	check "docker -H ssh://" output_matches app_web "${on_laptop[@]}" docker -H ssh://root@n1 service ls
fi
printf '#!/bin/sh\necho real "$@"\n' | install -D /dev/stdin real/docker
check "the stand-in gives way to a real docker" output_is "real ps" env PATH=n1-bin:real docker ps

echo "== upgrading"
check "a manager is demoted" client node demote n3
check "it leaves the context" output_lacks n3 context_hosts
check "it is a worker again" within 30 output_is "" manager_state n3
check "a release that does not take effect stops the upgrade" \
	output_matches "stopped: n. does not report" not client cluster upgrade --release broken --timeout 1s
check "the cluster is upgraded from a URL" client cluster upgrade --release "file://$work_dir/next"
check "every node has the release" output_is "n1=0.8.0 n2=0.8.0 n3=0.8.0" versions
check "the client warns that it is outdated" output_matches "this is swarmctl 0.7, but the cluster runs 0.8" cat "$work_dir/warnings"
check "no manager awaits its restart" output_is "" find "$run_dir"/n*/run -maxdepth 1 -name manager.outdated
check "a second run skips every node" output_is 3 grep -c "already has" <(client cluster upgrade)

echo "== failover"
first=$(context_hosts | cut -c 1-2)
on_node "$first" nft add rule inet only22 input tcp dport 22 tcp flags == syn reject with tcp reset
cut_connections "$first"
check "another manager answers" output_matches app_web client service ls
check "it is tried first from now on" output_lacks "^$first" context_hosts
for n in n1 n2 n3; do cut_connections $n; done
finish_test
