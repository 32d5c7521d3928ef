# The projects "kept" and "left" for old_release.sh, with backups of a whole project, a target that
# keeps the cluster with its releases, secret variables, and a record of the data that a deploy has left behind.
# shellcheck shell=bash
# shellcheck disable=SC2154,SC2016 # variables are set by ../../lib.sh, or expanded in a container

kept_row=old kept_version=one
up_kept() { (cd kept && CRON=${1:-@yearly} KEEP=${2:-100} laptop up -d); } # [CRON [KEEP]]
up_left() { (cd left && VOLUME=$1 laptop up -d --yes); }                   # VOLUME
write_kept() { kept_row=$1 && laptop exec kept_app sh -c "echo $1 | tee /data/row /files/row"; } # ROW
read_kept() { "$@" exec kept_app sh -c 'echo $TOKEN $(cat /version /data/row /files/row)'; }    # CLIENT...
kept_is_current() { within 60 output_is "sesame $kept_version $kept_row $kept_row" read_kept laptop; }
list_kept() { laptop stack backups kept -q; }
list_scheduled() { laptop stack backups kept | awk '/scheduled/ { print $1 }'; }
has_scheduled() { [ "$(list_scheduled | wc -l)" -ge "$1" ]; } # AT-LEAST
vault_is_saved() { output_matches '^saved .* UTC$' laptop backup-target ls --format '{{.Cluster}}'; }
# The backup by hand comes last, so that no scheduled one is still running afterward.
follow_schedule() { up_kept '*/5 * * * * *' && within 120 has_scheduled "$1" && up_kept && within 60 laptop stack backup kept; } # TOTAL

create_kept() {
	mkdir -p kept/files left
	printf 'FROM busybox\nCOPY version /\n' >kept/Dockerfile
	echo $kept_version >kept/version
	printf sesame >kept/token
	cat >kept/compose.yml <<'YML'
x-swarm-backup: { to: vault, cron: "$CRON", keep: { last: "$KEEP" } }
services:
  app:
    build: .
    init: true
    command: sleep 100000
    network_mode: none
    x-secret-env: [TOKEN=token]
    volumes: ["data:/data", "./files:/files"]
volumes: { data: {} }
secrets: { token: { file: token } }
YML
	cat >left/compose.yml <<'YML'
services:
  app: { image: busybox, init: true, command: sleep 100000, network_mode: none, volumes: ["$VOLUME:/data"] }
volumes: { before: {}, after: {} }
YML
	check "a project with a volume is deployed" up_left before
	check "it gets data" laptop exec left_app sh -c 'echo behind >/data/row'
	check "a deploy leaves that behind" output_matches "carry left_before" up_left after

	check "a target keeps the cluster" \
		ctl n1 backup-target create vault "$work_dir/vault" --password-file passphrase --node n1 --keep-cluster
	check "a project with backups and a secret variable is deployed" up_kept
	check "it gets data" write_kept $kept_row
	check "it is backed up on schedule, and by hand" follow_schedule 2
	old_scheduled=$(list_scheduled) old_backups=$(list_kept)
	check "the cluster is saved" within 120 vault_is_saved
	cp -a vault old-vault
}

check_kept() { # WHEN
	check "$1, the project has its secret variable and its data" kept_is_current
	check "the old release's last backup is listed" within 60 output_matches "${old_backups##*$'\n'}" list_kept
}

check_mixed_repository() {
	local backups n_kept expired
	check "the project is backed up on schedule again" follow_schedule $(($(wc -l <<<"$old_scheduled") + 1))
	backups=$(list_kept)
	check "the old snapshots are listed first" output_is "$old_backups" head -n "$(wc -l <<<"$old_backups")" <<<"$backups"
	n_kept=$(($(list_scheduled | grep -cvxF "$old_scheduled") + 1)) expired=$(head -n -1 <<<"$old_scheduled")
	check "the project keeps the new ones, and one more" up_kept @yearly $n_kept
	check "the target is pruned" laptop backup-target prune vault
	check "only the earlier scheduled snapshots are gone" output_is "$(grep -vxF "$expired" <<<"$backups")" list_kept
}

check_kept_with_new_swarmctl() {
	local tasks
	tasks=$(laptop service ps -q kept_app)
	check "the project with backups deploys" up_kept
	check "its task stays" output_is "$tasks" laptop service ps -q kept_app
	kept_version=two
	echo $kept_version >kept/version
	check "it gets another release" up_kept
	check "and newer data" write_kept new
	check_mixed_repository
	check "the data is ruined" laptop exec kept_app rm /data/row /files/row
	check "a restore takes the newest backup" laptop stack restore kept
	check "that has the newer data" kept_is_current
	check "the old release's backup is restored with its release" \
		laptop stack restore kept --release --snapshot "${old_backups##*$'\n'}"
	kept_row=old kept_version=one
	check "both are back" kept_is_current

	check "the data that was left behind is carried" laptop volume carry --yes left_before
	check "its service has it" within 60 output_is behind laptop exec left_app cat /data/row
}

# This ends the cluster. The other projects need nodes and backups that the new one lacks, hence the exit status.
check_kept_cluster_returns() {
	local node
	echo "== lose all nodes, and return from the old release's target"
	for node in n1 n2 n3 n4; do "$lab_script" kill $node all; done
	find "/var/lib/swarm-lab/$LAB/n2" -mindepth 1 -delete
	"$lab_script" reboot n2
	check "the saved cluster is restored" exits_with 1 ctl n2 init --skip-check clock --advertise-addr 192.168.77.2 \
		--from-target "$work_dir/old-vault" --password-file passphrase --timeout 60s
	check "the project has its image, secret variable and data" within 60 output_is "sesame one old old" read_kept ctl n2
}
