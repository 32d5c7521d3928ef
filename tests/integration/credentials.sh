#!/bin/bash
# Test: functional, 30 s
# Tests the use of a registry that requires a password. Covers login, --with-registry-auth, and the credentials that
# nodes receive and keep.
set -uo pipefail
LAB=${LAB:-creds}
registry=192.168.77.250:5002
export SWARM_AGENT_OPTIONS="--insecure-registry $registry"
. "$(dirname "$(readlink -f "$0")")/lib.sh"
export DOCKER_CONFIG=$work_dir/docker
password=correct-horse

on_registry_host() { nsenter --net="/run/netns/swl-$LAB-reg" "$@"; } # COMMAND...
task_errors() { ctl n1 service ps "$1" --no-trunc --format '{{.CurrentState}} {{.Error}}'; }
login() { printf '%s\n' "$2" | ctl n1 login -u "$1" --password-stdin "${@:3}" $registry; } # USER PASSWORD [OPTION...]
encoded_auth() { printf 'gordon:%s' "$1" | base64 -w 0; } # PASSWORD: prints the "auth" value for config.json

cat >"$work_dir/stack.yml" <<YML
services:
  web:
    image: $registry/private/web
    init: true
    command: sleep 100000
    deploy: { mode: global }
YML

start_lab 2 1
start_private_registry $registry gordon $password
check "the registry asks for a password" \
	within 10 output_matches "401" on_registry_host curl -s -o /dev/null -w '%{http_code}' "http://$registry/v2/"
check "an image is pushed to the registry" \
	on_registry_host skopeo copy -q --dest-tls-verify=false --dest-creds "gordon:$password" \
	"oci:$repo_dir/build/lab-images:busybox" "docker://$registry/private/web:latest"

echo "== without credentials"
ctl n1 stack deploy -d -c "$work_dir/stack.yml" s >/dev/null 2>&1
check "tasks report the registry's error" \
	within 15 output_matches "401|unauthorized|authentication required" task_errors s_web
check "--password-stdin requires a user name" \
	output_matches "username" bash -c "echo x | $lab_script ctl n1 login --password-stdin $registry"
check "a wrong password is refused" output_matches "401|unauthorized" login gordon wrong
check "the wrong password is not saved" output_is "" grep -s $registry "$DOCKER_CONFIG/config.json"
jq -n --arg host $registry '{auths: {($host): {auth: ("gordon:outdated" | @base64)}}}' | install -D /dev/stdin "$DOCKER_CONFIG/config.json"
check "the stack is deployed with outdated credentials" \
	ctl n1 stack deploy -d --with-registry-auth -c "$work_dir/stack.yml" s
check "the cluster has stored credentials for the registry" \
	output_is "$registry/private/web" ctl n1 registry ls --format '{{.Name}}'
check "the registry rejects the outdated credentials" \
	within 15 output_matches "401|unauthorized|authentication required" task_errors s_web
check "nothing is running" has_running_tasks n1 s_web 0

echo "== with credentials"
check "'login' succeeds" login gordon $password
check "config.json is readable only by its owner" output_is 600 stat -c %a "$DOCKER_CONFIG/config.json"
check "the stack is deployed" ctl n1 stack deploy -d --with-registry-auth -c "$work_dir/stack.yml" s
check "the stack is running on every node" within 60 has_running_tasks n1 s_web 2
check "the cluster still has only one entry for the registry" \
	output_is "$registry/private/web" ctl n1 registry ls --format '{{.Name}}'
check "'registry ls' does not show the password" \
	output_lacks "$(encoded_auth $password)" ctl n1 registry ls --format json
check "the password is not stored in plaintext on any node" \
	exits_with 1 grep -rqsF -e "$(encoded_auth $password)" -e $password "/var/lib/swarm-lab/$LAB" "$run_dir"
"$lab_script" kill n2 agent
"$lab_script" start n2
ctl n2 image rm -f $registry/private/web >/dev/null 2>&1
check "the tasks are replaced after n2's agent has restarted" ctl n1 service update --force -q s_web
check "the restarted agent has the credentials to pull the image again" within 30 has_running_tasks n1 s_web 2

echo "== up with a login that the nodes lack"
check "another image is pushed" on_registry_host skopeo copy -q --dest-tls-verify=false --dest-creds "gordon:$password" \
	"oci:$repo_dir/build/lab-images:nginx" "docker://$registry/private/shop:latest"
echo "services: {web: {image: '$registry/private/shop'}}" >"$work_dir/shop.yml"
up() { ctl n1 compose -p shop -f "$work_dir/shop.yml" up -d "$@"; }
check "it says so, and fails" output_matches "nothing was changed: .*needs your login.*add --with-registry-auth" not up
check "the advised command succeeds" up --with-registry-auth
check "the project is removed" ctl n1 stack rm shop
check "and its login" ctl n1 registry rm "$registry/private/shop"

echo "== credential helpers"
mkdir "$work_dir/bin"
cat >"$work_dir/bin/docker-credential-lab" <<SH
#!/bin/sh
read -r server || [ -n "\$server" ]
echo "\$1 \$server" >>$work_dir/helper-calls
echo '{"ServerURL": "'\$server'", "Username": "gordon", "Secret": "$password"}'
SH
chmod +x "$work_dir/bin/docker-credential-lab"
PATH=$work_dir/bin:$PATH
echo '{"credHelpers": {"'$registry'": "lab"}}' >"$DOCKER_CONFIG/config.json"
check "the credentials are removed from the cluster" ctl n1 registry rm $registry
check "no registry is listed" output_is "" ctl n1 registry ls --format '{{.Name}}'
check "the stack is deployed with a credential helper configured" \
	ctl n1 stack deploy --with-registry-auth -c "$work_dir/stack.yml" s
check "the helper was asked for the registry's credentials" \
	output_is "get $registry" head -n 1 "$work_dir/helper-calls"
check "the cluster has stored the helper's credentials" \
	output_is "$registry/private/web" ctl n1 registry ls --format '{{.Name}}'
check "'login --cluster' works when a helper is configured" login gordon $password --cluster
check "the password is not written to config.json" \
	exits_with 1 grep -q "$(encoded_auth $password)" "$DOCKER_CONFIG/config.json"
check "'logout' succeeds" ctl n1 logout --cluster $registry
check "the credentials are gone from the cluster" output_is "" ctl n1 registry ls --format '{{.Name}}'
check "the helper was asked to erase them too" output_is "erase $registry" tail -n 1 "$work_dir/helper-calls"
ctl n1 stack rm s >/dev/null
finish_test
