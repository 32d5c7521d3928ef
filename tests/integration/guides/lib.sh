# Follows a page of the manual from the laptop, in the current directory. Source it after lib.sh.
#
# A fenced block whose first line is "# NAME" becomes that file. An indented line that begins with "$ " is a command,
# which must succeed. The indented lines after it must each be a part of its output.
# shellcheck shell=bash

swarmctl() { LAB_CONTEXT=${SWARM_CONTEXT:-} laptop "$@"; }

guide_command_prints() { # COMMAND LINES
	local output line
	output=$(eval "$1" 2>&1 </dev/null) || { echo "$output"; return 1; }
	while read -r line; do
		grep -qF -- "$line" <<<"$output" || { echo "$output"; echo "expected: $line"; return 1; }
	done <<<"$2"
}

follow_guide() { # PAGE
	local line command='' output='' file='' place=text
	while IFS= read -r line <&8; do
		if [[ -n $command && $line == '    '[!$]* ]]; then
			output+=${output:+$'\n'}${line:4}
			continue
		fi
		[ -z "$command" ] || check "${1##*/}: $command" guide_command_prints "$command" "$output"
		command='' output=''
		case $place:$line in
		'text:    $ '*) command=${line:6} ;;
		'text:```'*) place=opening ;;
		text:*) ;;
		*':```') place=text ;;
		'opening:# '*) place=fence file=${line:2} && mkdir -p "$(dirname "$file")" && echo "$line" >"$file" ;;
		opening:*) place=fence file=/dev/null ;;
		*) printf '%s\n' "$line" >>"$file" ;;
		esac
	done 8< <(cat "$1" && echo)
}
