# Runs a page of the manual from the laptop, in the current directory. Source it after lib.sh.
#
# Files. A fenced block whose first line is "# NAME" becomes that file; a script has the name below its "#!" line. A
# "diff" block edits the file instead, and "..." separates its hunks. Any other fenced block is not run.
#
# Commands. An indented line that begins with "$ " is a command, which must succeed. One that ends with "&" runs until
# the next heading. The indented lines below a command are its output, in whole lines; if there are none, the output is
# not compared. A line "..." stands for any further lines. `mask_output` lists what may differ. So may the order of
# swarmctl's lines, because it works on several services at once.
#
# Sentences. In docs/guides, a swarmctl command in backticks is a "mention". It is run where it stands and must succeed,
# unless it has a placeholder in capitals. A test redefines `on_mention` for those that need another state or time.
#
# With GUIDE_TRANSCRIPT=FILE, each command and all its output are appended to that file, to copy into a page.
# shellcheck shell=bash
# shellcheck disable=SC2154 # work_dir is set by tests/integration/lib.sh

swarmctl() {
	if [ "$1" = --context ]; then LAB_CONTEXT=$2 laptop "$@"; else LAB_CONTEXT=${SWARM_CONTEXT:-} laptop "$@"; fi
}

mask_output() {
	perl -ne '
		s/\r//;
		s/\d{4}[-\/]\d\d[-\/]\d\d[ T]\d\d:\d\d(:\d\d(\.\d+)?)?( ?UTC|Z)?|\b\d\d:\d\d:\d\d(\.\d+)?/TIME/g;
		s/\b(\d+(\.\d+)? ?(ms|s|m|h|seconds?|minutes?|months?))+\b|(less than a|about a) (second|minute)/DURATION/gi;
		s/\b\d+(\.\d+)? ?([kKMG]i?)?B\b/SIZE/g;
		s/\b([0-9a-z]{25}|[0-9a-f]{64}|[0-9a-f]{12}|[0-9a-f]{8}|(?=[a-z]*\d)[0-9a-z]{12,13})\b/ID/g;
		s/(?<=holds )(\w+(, \w+)+)/join ", ", sort split ", ", $1/e; # the volumes of a backup come in any order
		s/\b(?!127\.|0\.)\d+(\.\d+){3}\b/ADDRESS/g;
		s/(?<![\w.])0\.[1-9]\d*\.\d+\S*/VERSION/g;
		s/\bn\d\b/NODE/g;
		s/\b(Leader|Reachable)\b/MANAGER/; # a busy host may cause an election
		s/\[\d+\]/[PID]/g;
		s/\s+/ /g;
		s/^ | $//g;
		print "$_\n" if length'
}

guide_output_is() { # COMMAND LINES: compares the lines with $work_dir/guide-output
	local shown printed differences
	[ -n "$2" ] || return 0
	shown=$(mask_output <<<"$2") printed=$(mask_output <"$work_dir/guide-output")
	[[ $1 != *swarmctl* ]] || shown=$(sort <<<"$shown") printed=$(sort <<<"$printed")
	if grep -qxF ... <<<"$shown"; then
		differences=$(diff --minimal <(grep -vxF ... <<<"$shown") - <<<"$printed" | grep '^<')
	else
		differences=$(diff <(echo "$shown") - <<<"$printed" | grep '^[<>]')
	fi
	[ -z "$differences" ] || { printf 'only in the page (<), or only in the output (>):\n%s\n' "$differences"; return 1; }
}

guide_command_prints() { # COMMAND LINES
	(eval "$1") >"$work_dir/guide-output" 2>&1 </dev/null || { echo "the command exited with $?"; return 1; }
	guide_output_is "$@"
}

guide_job=''
end_guide_job() {
	[ -z "$guide_job" ] || { kill -- "-$guide_job" && wait "$guide_job"; } 2>/dev/null
	guide_job=''
}

run_guide_command() { # TITLE COMMAND LINES
	local failed_before=$has_failed
	has_failed=0
	if [[ $2 == *' &' ]]; then
		: >"$work_dir/guide-output"
		set -m # a process group of its own, for end_guide_job
		(eval "${2% &}") >"$work_dir/guide-output" 2>&1 </dev/null &
		guide_job=$!
		set +m
		check "$1" within 30 guide_output_is "$2" "$3"
		rm "$work_dir/guide-output" # the job's later lines are not those of the next command
		: >"$work_dir/guide-output"
	elif [[ $2 =~ ^(curl\ -sk?\ [^-]|swarmctl\ (status|audit|logs|explain|stack\ data|[a-z-]+\ (ls|ps))) ]]; then
		# These commands only look, and a reader is slower than this script.
		check "$1" within 20 guide_command_prints "$2" "$3"
	else
		check "$1" guide_command_prints "$2" "$3"
	fi
	[ $has_failed = 0 ] || sed 's/^/   | /' "$work_dir/guide-output"
	has_failed=$((has_failed | failed_before))
	[ -z "${GUIDE_TRANSCRIPT:-}" ] || { echo "\$ $1" && cat "$work_dir/guide-output"; } >>"$GUIDE_TRANSCRIPT"
}

run_mention() { run_guide_command "$1, in a sentence: $2" "$2" ''; } # PAGE COMMAND
skip_mention() { echo "note: $1: \"$2\" is not run, because ${3:?}"; } # PAGE COMMAND REASON
on_mention() { run_mention "$@"; }                                    # PAGE COMMAND

follow_mentions() { # PAGE LINE
	# shellcheck disable=SC2016 # the backticks are Markdown's
	local rest=$2 command pattern='`(swarmctl [^`]*)(`?)(.*)' placeholder=' [A-Z]{2,}( |$)'
	while [[ $rest =~ $pattern ]]; do
		command=${BASH_REMATCH[1]} rest=${BASH_REMATCH[3]}
		if [ -z "${BASH_REMATCH[2]}" ]; then
			record_failure "$1: \"$command\" goes on in the next line, so it can't be run"
		elif [[ $command =~ $placeholder ]]; then
			skip_mention "$1" "$command" "it has a placeholder"
		else
			on_mention "$1" "$command"
		fi
	done
}

apply_guide_diff() { # FILE DIFF: a hunk that only adds lines is appended
	local text line old='' new=''
	text=$'\n'$(<"$1")$'\n'
	while IFS= read -r line; do
		case $line in
		-*) old+=${line:1}$'\n' ;;
		+*) new+=${line:1}$'\n' ;;
		...)
			[[ $text == *$'\n'"$old"* ]] || { echo "$1 lacks these lines: $old"; return 1; }
			if [ -n "$old" ]; then text=${text/$'\n'"$old"/$'\n'"$new"}; else text+=$new; fi
			old='' new=''
			;;
		*) old+=${line:1}$'\n' new+=${line:1}$'\n' ;;
		esac
	done <<<"$2..."
	printf %s "${text:1}" >"$1"
}

write_guide_file() { # LANGUAGE BLOCK
	local pattern=$'^(#![^\n]*\n)?# ([^ \n]+)\n' file
	[[ $2 =~ $pattern ]] || return 0
	file=${BASH_REMATCH[2]}
	if [ "$1" = diff ]; then
		check "$file is edited" apply_guide_diff "$file" "${2#*$'\n'}"
	else
		mkdir -p "$(dirname "$file")" && printf %s "$2" >"$file"
	fi
}

# follow_guide PAGE [FUNCTION]: the function gets each heading, to do what that section asks for in words.
follow_guide() {
	local line command='' output='' language='' block='' place=text
	while IFS= read -r line <&8; do
		if [[ -n $command && (-z $line || $line == '    '[!$]*) ]]; then
			[ -z "$line" ] || output+=${output:+$'\n'}${line:4}
			continue
		fi
		[ -z "$command" ] || run_guide_command "${1##*/}: $command" "$command" "$output"
		command='' output=''
		case $place:$line in
		'text:    $ '*) command=${line:6} ;;
		'text:```'*) place=fence language=${line:3} block='' ;;
		'text:## '*) end_guide_job && "${2:-true}" "${line:3}" ;;
		text:*) [[ $1 != */docs/guides/* ]] || follow_mentions "${1##*/}" "$line" ;;
		'fence:```') place=text && write_guide_file "$language" "$block" ;;
		fence:*) block+=$line$'\n' ;;
		esac
	done 8< <(cat "$1" && echo 'The end.')
	end_guide_job
}
