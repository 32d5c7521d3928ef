#!/bin/bash
# Test: functional, 40 s
# Checks how secrets, configs and template placeholders appear inside a container. Uses one manager and one worker.
set -uo pipefail
LAB=${LAB:-files}
. "$(dirname "$(readlink -f "$0")")/lib.sh"

task_ids() { ctl n1 service ps "$1" --no-trunc --filter desired-state=running --format '{{.ID}}' | sort; }
# task_root SERVICE [SLOT]: prints the path to the task's root directory, as seen from this host
task_root() {
	local id node
	read -r id node < <(ctl n1 service ps "$1" --no-trunc --filter desired-state=running --format '{{.Name}} {{.ID}} {{.Node}}' |
		awk -v n="$1.${2:-1}" '$1 == n { print $2, $3 }')
	list_containers "$node" | awk -v id="$id" '$1 == id { print "/proc/" $2 "/root" }'
}
read_task_file() { cat "$(task_root "$1" "${3:-1}")$2"; } # SERVICE FILE [SLOT]
# file_attributes SERVICE FILE: prints "UID GID MODE FILESYSTEM"
file_attributes() {
	local path
	path=$(task_root "$1")
	path=${path#/proc/}
	nsenter -t "${path%/root}" -m -- /bin/busybox stat -c '%u %g %a' "$2" | tr '\n' ' '
	nsenter -t "${path%/root}" -m -- /bin/busybox stat -f -c %T "$2"
}
task_env_value() { # SERVICE NAME [SLOT]: prints the value of the task's environment variable NAME
	local path
	path=$(task_root "$1" "${3:-1}")
	tr '\0' '\n' <"${path%/root}/environ" | sed -n "s/^$2=//p"
}
write_task_file() { # SERVICE FILE: tries to overwrite the file from inside the container
	local path
	path=$(task_root "$1")
	path=${path#/proc/}
	nsenter -t "${path%/root}" -m -- /bin/busybox sh -c "echo x >$2"
}

start_lab 2 1

echo "== placeholders"
cat >"$work_dir/stack.yml" <<'YML'
services:
  web:
    image: busybox
    command: sleep 100000
    stop_grace_period: 1s
    hostname: '{{.Service.Name}}-{{.Task.Slot}}'
    environment:
      WHERE: '{{.Node.Hostname}} {{.Node.Platform.OS}} {{.Node.Platform.Architecture}}'
      WHO: '{{.Task.Name}}'
      TIER: '{{index .Service.Labels "tier"}}'
      PLAIN: '{ plain text }' # single braces do not make a placeholder
    volumes:
      - { type: volume, source: data, target: '/data/{{.Task.Slot}}' }
    configs:
      - { source: conf, target: /etc/app.conf, uid: "33", gid: "34", mode: 0440 }
    secrets:
      - pw
      - { source: url, target: /run/url, mode: 0400 }
    deploy: { replicas: 2, labels: { tier: front }, placement: { max_replicas_per_node: 1 } }
  other:
    image: busybox
    command: sleep 100000
    stop_grace_period: 1s
volumes:
  data: { name: 'data-{{.Task.Slot}}' }
configs:
  conf: { file: ./conf, template_driver: golang }
secrets:
  pw: { file: ./pw }
  url: { file: ./url, template_driver: golang }
YML
printf 'hunter2unique' >"$work_dir/pw"
cat >"$work_dir/conf" <<'T'
{{- /* comments are not kept */ -}}
name={{.Service.Name}} slot={{.Task.Slot}}
{{if eq .Task.Slot "1"}}first{{else}}later{{end}} {{env "PLAIN"}}
T
printf 'db://u:{{secret "pw"}}@{{.Node.Hostname}}' >"$work_dir/url"
check "the stack is deployed" ctl n1 stack deploy -c "$work_dir/stack.yml" s
check "two tasks are running" within 10 has_running_tasks n1 s_web 2
first_task_node=$(ctl n1 service ps s_web --filter desired-state=running --format '{{.Name}} {{.Node}}' | awk '$1 == "s_web.1" { print $2 }')
first_task_id=$(ctl n1 service ps s_web --no-trunc --filter desired-state=running --format '{{.Name}} {{.ID}}' | awk '$1 == "s_web.1" { print $2 }')
check "the first task's hostname is expanded" output_is s_web-1 read_task_file s_web /etc/hostname
check "the second task's hostname is expanded" output_is s_web-2 read_task_file s_web /etc/hostname 2
check "the hostname is in the hosts file" output_matches "s_web-1" read_task_file s_web /etc/hosts
check "the node's name, OS and architecture are expanded" \
	output_is "$first_task_node linux $(uname -m)" task_env_value s_web WHERE
check "the task's name is expanded" output_is "s_web.1.$first_task_id" task_env_value s_web WHO
check "a label is expanded" output_is front task_env_value s_web TIER
check "text that is not a placeholder is unchanged" output_is '{ plain text }' task_env_value s_web PLAIN
check "the slot number is expanded in the volume's name" output_matches "data-1" \
	sh -c "ls /var/lib/swarm-lab/$LAB/$first_task_node/volumes 2>/dev/null;
	find /var/lib/swarm-lab/$LAB/$first_task_node -maxdepth 3 -name 'data-*'"
check "the slot number is expanded in the mount path" test -d "$(task_root s_web 2)/data/2"
check "a config template is expanded" \
	output_is $'name=s_web slot=1\nfirst { plain text }' read_task_file s_web /etc/app.conf
check "the config template is expanded separately for the second task" \
	output_is $'name=s_web slot=2\nlater { plain text }' read_task_file s_web /etc/app.conf 2
check "a secret's template can include another secret" \
	output_is "db://u:hunter2unique@$first_task_node" read_task_file s_web /run/url

echo "== files"
check "a secret has the default path, owner and mode" output_is "0 0 444 tmpfs" file_attributes s_web /run/secrets/pw
check "a config has the owner and mode set in the stack file" \
	output_is "33 34 440 tmpfs" file_attributes s_web /etc/app.conf
check "a secret with an absolute target is mounted at that path" \
	output_is "0 0 400 tmpfs" file_attributes s_web /run/url
check "a secret is read-only" output_matches "Read-only file system" not write_task_file s_web /run/secrets/pw
check "the secret's content is correct" output_is hunter2unique read_task_file s_web /run/secrets/pw
check "the secret is not on the worker's disk" output_is "" grep -rla hunter2unique "/var/lib/swarm-lab/$LAB/n2"
web_task_ids=$(task_ids s_web) other_task_ids=$(task_ids s_other)
printf 'hunter3' >"$work_dir/pw"
check "the stack is deployed with a changed secret" ctl n1 stack deploy -c "$work_dir/stack.yml" s
check "the tasks that use the secret are replaced" output_lacks "$(head -n 1 <<<"$web_task_ids")" task_ids s_web
check "other tasks are kept" output_is "$other_task_ids" task_ids s_other
check "the new tasks see the new content" output_is hunter3 read_task_file s_web /run/secrets/pw
check "templates that include the secret are updated" output_matches "u:hunter3@" read_task_file s_web /run/url

echo "== invalid templates and unset variables"
web_task_ids=$(task_ids s_web)
sed -i 's/{{.Task.Name}}/{{.Task.Nome}}/' "$work_dir/stack.yml"
check "an unknown field is refused" \
	output_matches 'service s_web: environment variable WHO: template:1:12: can.t evaluate field Nome' \
	ctl n1 stack deploy -c "$work_dir/stack.yml" s
sed -i 's/{{.Task.Nome}}/{{.Task.Name}}/' "$work_dir/stack.yml"
printf 'a\nb {{if}}' >"$work_dir/conf"
check "a config with a syntax error is refused" \
	output_matches 'config s_conf: template:2:7: expected a value' ctl n1 stack deploy -c "$work_dir/stack.yml" s
check "the refused deploys replaced no tasks" output_is "$web_task_ids" task_ids s_web
check "a service is created with -e HOSTNAME, which is unset on the client" \
	env -u HOSTNAME "$lab_script" ctl n1 service create -q --name bare -e HOSTNAME -e B=1 busybox sleep 100000
check "the task has no HOSTNAME, not even from the node or the image" output_is "" task_env_value bare HOSTNAME
check "other variables are set" output_is 1 task_env_value bare B
printf '{{.Service.Labels.none}}' | ctl n1 config create --template-driver golang late - >/dev/null
check "a service is accepted if the error in its template appears only during expansion" \
	ctl n1 service create -d --name late --restart-condition none --config source=late,target=/late \
	busybox sleep 100000
check "the node rejects the task and gives the reason" \
	within 10 output_matches '^rejected .*config late: template:1:18: can.t evaluate field none' \
	ctl n1 service ps late --no-trunc --format '{{.CurrentState}} {{.Error}}'

echo "== configs that are too large for a single RPC message"
config_options=()
for i in $(seq 20); do
	head -c 1000000 /dev/urandom | ctl n1 config create "large$i" - >/dev/null
	config_options+=(--config "source=large$i,target=/large$i")
done
check "a task starts with 20 MB of configs" \
	ctl n1 service create -q --name large "${config_options[@]}" busybox sleep 100000
check "all the configs are mounted" output_is 20 sh -c "ls $(task_root large)/large* | wc -l"
check "the worker is still ready" node_is n2 ready
finish_test
