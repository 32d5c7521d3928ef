# The application "import": a database whose first import outlasts its health check must end up with all its tables.
# Sourced by tests/apps/run.
# shellcheck shell=bash
# shellcheck disable=SC2154 # lab_script and work_dir are set by integration/lib.sh

up_import() { (cd "$work_dir/apps/import" && laptop up -d "$@"); }

test_import() {
	echo "== import"
	check "import: MariaDB is built" timeout 900 "$lab_script" ctl n1 build -t import/mariadb "$work_dir/apps/import/db"
	check "import: up waits for the import" up_import
	cp "$work_dir/out" "$work_dir/import.out"
	check "import: it said that the check had failed" \
		output_matches 'left running until it passes its health check' cat "$work_dir/import.out"
	check "import: the database has all its tables" \
		output_is $'customers\norders' ctl n1 exec import_db mariadb -N -e 'SHOW TABLES' shop
	check "import: its dependent runs" has_running_tasks n1 import_web 1
	check "import is removed" ctl n1 stack rm import
}
