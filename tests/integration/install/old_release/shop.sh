# The project "shop" for old_release.sh, with routes, certificates, project files, standbys and
# volume backups. The database "early" is on n4, which is upgraded first, and "late" is on n2, which is upgraded last.
# Each has its standby on the other node, so a mixed cluster sends updates in both directions.
# shellcheck shell=bash
# shellcheck disable=SC2154 # set by ../../lib.sh

declare -A home_of=([early]=n4 [late]=n2) standby_of=([early]=n2 [late]=n4) old_snapshot_of
shop_page=first # the content of the project's files
shop_row=0      # the last row that was written to the databases

up_shop() { (cd shop && laptop up -d); }
in_shop() { laptop exec "shop_$1" sh -c "$2"; } # SERVICE SCRIPT
volume_file() { cat "/var/lib/swarm-lab/$LAB/$1/volumes/$2/_data/rows"; } # NODE VOLUME
get_https() { # NODE HOST CA-FILE
	nsenter --net="/run/netns/swl-$LAB" curl -sS -m 5 --cacert "$3" --resolve "$2:443:192.168.77.${1#n}" "https://$2/page"
}
served_certificate() { # NODE
	nsenter --net="/run/netns/swl-$LAB" timeout 10 openssl s_client -connect "192.168.77.${1#n}:443" -servername shop.test \
		</dev/null 2>/dev/null | openssl x509 -noout -fingerprint
}
write_shop_pages() { echo "$shop_page" | tee shop/{site,early,late}/page >/dev/null; }
add_shop_row() {
	local db
	shop_row=$((shop_row + 1))
	for db in early late; do in_shop $db "echo $shop_row | tee -a /data/rows /files/rows" || return; done
}
back_up() { laptop volume backup "shop_$1" | sed -nE 's/^Snapshot ([0-9a-f]+) .*/\1/p' | grep .; } # DATABASE: prints the ID

create_shop() {
	local db
	mkdir -p shop/{site,early,late}
	write_shop_pages
	openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 30 -subj /CN=own.test \
		-addext subjectAltName=DNS:own.test -keyout own.key -out own.crt 2>/dev/null
	cat own.crt own.key >shop/own.pem
	cat >shop/compose.yml <<'YML'
x-database: &database
  image: busybox
  command: sleep 100000
  init: true
  deploy: { update_config: { monitor: 0s }, placement: { constraints: [node.hostname != n1, node.hostname != n3] } }
x-volume: &volume { x-standby: { every: 2s }, x-backup: { to: offsite, cron: "30 2 1 1 *" } }
services:
  front:
    <<: *database
    command: httpd -f -h /www
    volumes: ["./site:/www:ro"]
    x-http: ["shop.test:80", { host: "own.test:80", certificate: own }]
  early: { <<: *database, volumes: ["early:/data", "./early:/files"] }
  late: { <<: *database, volumes: ["late:/data", "./late:/files"] }
volumes: { early: *volume, late: *volume }
secrets: { own: { file: own.pem } }
YML
	check "a backup target is created" \
		laptop backup-target create offsite "$work_dir/repository" --password-file passphrase --node n1
	check "a project with routes, files, standbys and backups is deployed" up_shop
	check "its databases get data" add_shop_row
	for db in early late; do
		# A move is called off if the node notices the first write to the project's files meanwhile.
		check "'$db' is put on ${home_of[$db]}" within 30 laptop volume move "shop_$db" "${home_of[$db]}"
		check "it is backed up" back_up $db
		old_snapshot_of[$db]=$(<"$work_dir/out")
	done
	laptop http ca >ca.crt
	check "the internal CA issues a certificate" within 30 get_https n4 shop.test ca.crt
	shop_certificate=$(served_certificate n4)
}

check_shop_routes() { # WHEN NODE...
	local node
	for node in "${@:2}"; do
		check "$1, $node serves the route" within 60 output_is "$shop_page" get_https "$node" shop.test ca.crt
		check "with the same certificate" output_is "$shop_certificate" served_certificate "$node"
		check "and the other route with the project's own" output_is "$shop_page" get_https "$node" own.test own.crt
	done
}
check_shop_data() { # WHEN DATABASE ROWS
	check "$1, '$2' has its rows and files" within 60 \
		output_is "$(seq "$3" && seq "$3" && echo "$shop_page")" in_shop "$2" 'cat /data/rows /files/rows /files/page'
}
check_shop() { # WHEN
	local db
	check_shop_routes "$1" n1 n2 n3 n4
	for db in early late; do check_shop_data "$1" $db $shop_row; done
	check "the databases get another row" add_shop_row
	for db in early late; do
		check "it reaches the standby of '$db'" \
			within 60 output_is "$(seq $shop_row)" volume_file "${standby_of[$db]}" ".mirrors/shop_$db"
	done
}

check_copy_of_backup() { # TITLE DATABASE SNAPSHOT ROWS
	local copy=copy-$n_checks
	check "$1" laptop volume restore "shop_$2" --snapshot "$3" --as "$copy" --node "${home_of[$2]}"
	check "it has the rows" output_is "$(seq "$4")" volume_file "${home_of[$2]}" "$copy"
}
check_shop_backups() { # WHEN DATABASE
	check "$1, '$2' is backed up" back_up "$2"
	check_copy_of_backup "that backup is restored as a copy" "$2" "$(<"$work_dir/out")" $shop_row
}

check_shop_with_new_swarmctl() {
	local containers
	containers=$(list_containers)
	check "the project deploys" up_shop
	check "no container was replaced for that" output_is "$containers" list_containers
	shop_page=second
	write_shop_pages
	check "an edit of its files deploys" up_shop
	check_shop "after that deploy"
	check_copy_of_backup "the old release's backup is restored as a copy" early "${old_snapshot_of[early]}" 1
	check_shop_backups "with the new swarmctl" late
}

# Only n1 and n4 are left, and the managers remember the project's first version.
check_shop_after_restore() {
	shop_page=first
	check "n2 is marked as down" within 90 node_is n2 down
	check_shop_routes "after the restore" n1 n4
	check_shop_data "after the restore" early $shop_row
	check "the standby of 'late' is promoted" laptop volume promote --yes shop_late
	home_of[late]=n4
	check_shop_data "then" late $shop_row
	check "the old release's backup of 'early' is restored" \
		laptop volume restore shop_early --snapshot "${old_snapshot_of[early]}"
	check_shop_data "then" early 1
	check_shop_backups "in the restored cluster" late
}
