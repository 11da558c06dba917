#!/usr/bin/env bash
# The second step of action.yml: turns the inputs into one `polycast send --ssh`, and its receipts into the outputs.
#
# No input is evaluated as shell code. The key is written by a builtin, so it is never an argument of a process. It lies in a private
# folder that is removed at the end, and the runner's own ~/.ssh is not changed. The script keeps to bash 3.2, which macOS has.
set -euo pipefail

main() {
  folder=$(mktemp -d "$RUNNER_TEMP/polycast-send.XXXXXX")
  trap 'rm -rf "$folder"' EXIT
  read_inputs
  set_up_ssh
  words=(send)
  add_sources
  add_hosts
  add_allowed
  add_arguments
  send
  report
}

fail() {
  echo "::error::$1"
  exit 2
}

# Prints a text without the carriage returns of Windows, and without white space at its ends.
cleaned() {
  local text=${1//$'\r'/}
  text=${text#"${text%%[![:space:]]*}"}
  printf '%s' "${text%"${text##*[![:space:]]}"}"
}

read_inputs() {
  hosts=$(cleaned "$INPUT_HOSTS") user=$(cleaned "$INPUT_USER") port=$(cleaned "$INPUT_PORT")
  key=$(cleaned "$INPUT_KEY") known_hosts=$(cleaned "$INPUT_KNOWN_HOSTS")
  sources=$(cleaned "$INPUT_SOURCE") destination=$(cleaned "$INPUT_DESTINATION") arguments=$(cleaned "$INPUT_ARGUMENTS")
  # The programs that this script starts do not inherit the key.
  unset INPUT_KEY
  # GitHub does not enforce `required`, and a misspelled variable or secret is an empty text.
  [[ -n $hosts ]] || fail 'The input hosts is empty.'
  [[ -n $sources ]] || fail 'The input source is empty.'
  [[ -n $destination ]] || fail 'The input destination is empty.'
  [[ $user != *[[:space:]\"\']* ]] || fail 'The input user must be one name, such as deploy.'
  [[ $port != *[!0-9]* ]] || fail 'The input port must be a number, such as 22.'
}

# The settings go into a file, because ssh passes only a file on to the ssh for a jump host. A script named ssh on the PATH names that file,
# so that the settings also hold with an --ssh-command among the arguments.
set_up_ssh() {
  local ssh
  ssh=$(command -v ssh) || fail 'This runner has no ssh. Install the client of OpenSSH before this step.'
  [[ -z $key ]] || write_key
  printf '%s\n' "$known_hosts" > "$folder/known_hosts"
  {
    echo 'StrictHostKeyChecking yes'
    [[ -z $user ]] || printf 'User %s\n' "$user"
    [[ -z $port ]] || printf 'Port %s\n' "$port"
    [[ -z $key ]] || printf 'IdentitiesOnly yes\nIdentityFile "%s"\n' "$folder/key"
    [[ -z $known_hosts ]] || printf 'UserKnownHostsFile "%s"\n' "$folder/known_hosts"
    echo 'Include ~/.ssh/config /etc/ssh/ssh_config'
  } > "$folder/config"
  mkdir "$folder/bin"
  printf '#!/usr/bin/env bash\n%s\nrun_ssh %q %q "$@"\n' "$(declare -f run_ssh)" "$ssh" "$folder/config" > "$folder/bin/ssh"
  chmod +x "$folder/bin/ssh"
  PATH=$folder/bin:$PATH
  # For the hosts of an inventory, the inputs win over ansible.cfg.
  [[ -z $user ]] || export ANSIBLE_REMOTE_USER=$user
  [[ -z $port ]] || export ANSIBLE_REMOTE_PORT=$port
}

# Runs the ssh $1 with the settings in $2. ssh reads only its last -F, so the file of an inventory is appended to a copy of the settings.
# polycast's own arguments begin with -T -x. A -F before them is that of --ssh-command, which replaces the settings.
run_ssh() {
  local args=("$1" -F "$2") config=$2 word previous='' is_own=''
  for word in "${@:3}"; do
    if [[ -n $is_own && $previous == -F ]]; then
      [[ $word != none ]] || word=/dev/null
      cat -- "$config" "$word" > "$config.$$" || exit 255
      word=$config.$$
    fi
    [[ "$previous $word" != '-T -x' ]] || is_own=1
    args+=("$word") previous=$word
  done
  exec "${args[@]}"
}

# ssh refuses a key that others may read, or that lacks its last newline.
write_key() {
  (umask 077 && printf '%s\n' "$key" > "$folder/key")
  ssh-keygen -y -P '' -f "$folder/key" > /dev/null 2>&1 ||
    fail 'The input key is not a private key, or has a passphrase. Give the whole file, with its BEGIN and END lines.'
}

# Each line is one source. polycast expands a pattern itself, so the destination is a directory even if only one file matches.
add_sources() {
  local line
  while read -r line; do
    [[ $line != -* ]] || line=./$line
    [[ -z $line ]] || words+=("$line")
  done <<< "$sources"
  words+=("--dest=$destination")
}

# A single line may be the path of a list. Several lines are a list themselves.
add_hosts() {
  if [[ $hosts == *$'\n'* ]]; then
    printf '%s\n' "$hosts" > "$folder/hosts"
    hosts=$folder/hosts
  fi
  words+=("--ssh=$hosts")
}

add_allowed() {
  local code codes
  IFS=$', \t\r\n' read -r -d '' -a codes <<< "${INPUT_ALLOW:-}" || true
  for code in ${codes[@]+"${codes[@]}"}; do
    [[ -z $code ]] || words+=("--allow=$code")
  done
}

# Splits the input at white space, and expands nothing. Each pattern matches the next piece: a comment, a quoted text or a bare one.
# In double quotes only \" loses its backslash, so the commands of hooks keep theirs.
add_arguments() {
  local rest=$arguments$'\n' word='' has_word='' piece
  local comment=$'^(\n[[:blank:]]*#|[[:blank:]]+#[[:blank:]])[^\n]*' space='^[[:space:]]' escaped='^\\(.)'
  local single="^'([^']*)'" double='^"(([^"\\]|\\.)*)"' bare="^([^[:space:]\"'\\]+)" quote='"'
  rest=$'\n'${rest//\\$'\n'/}$'\n'
  while [[ -n $rest ]]; do
    if [[ $rest =~ $comment || $rest =~ $space ]]; then
      [[ -z $has_word ]] || words+=("$word")
      word='' has_word=''
    elif [[ $rest =~ $double ]]; then
      piece=${BASH_REMATCH[1]}
      word+=${piece//\\$quote/$quote} has_word=1
    elif [[ $rest =~ $single || $rest =~ $escaped || $rest =~ $bare ]]; then
      word+=${BASH_REMATCH[1]} has_word=1
    else
      fail 'The input arguments has a quote that is not closed.'
    fi
    rest=${rest:${#BASH_REMATCH[0]}}
  done
}

# When a job is cancelled, the runner signals only this script. So polycast runs in the background, and the script passes the signal on.
send() {
  local pid tee_pid token
  # The runner obeys ##[command] anywhere in a line, also in the output of a host. So commands are off until a token that no host knows.
  # The errors go to the same stream, because the runner keeps no order between the two.
  token=$(od -An -N16 -tx1 /dev/urandom | tr -d ' \n')
  echo "::stop-commands::$token"
  mkfifo "$folder/output"
  tee "$folder/receipts" < "$folder/output" &
  tee_pid=$!
  # shellcheck disable=SC2069 # The errors belong in the log, and not among the receipts.
  polycast "${words[@]}" 2>&1 > "$folder/output" &
  pid=$!
  trap 'kill -INT "$pid" 2> /dev/null || true' INT TERM HUP
  # A signal ends `wait` early. tee ends when polycast has closed its output.
  while kill -0 "$tee_pid" 2> /dev/null; do wait "$tee_pid" || true; done
  status=0
  wait "$pid" || status=$?
  echo "::$token::"
}

# Prints the names of the hosts whose last receipt has a status that matches $1, with commas. An overlapping deploy may undo a `done`.
hosts_with() {
  sed -En 's/^([[:alnum:]_.-]+): (done|failed|left|unreachable|unfinished)(  .*)?$/\1 \2/p' "$folder/receipts" |
    awk -v wanted="^($1)\$" '{ last[$1] = $2 } END { for (host in last) if (last[host] ~ wanted) print host }' | sort | paste -s -d , -
}

report() {
  local failed
  failed=$(hosts_with 'failed|left|unreachable|unfinished')
  printf 'done-hosts=%s\nfailed-hosts=%s\nexit-code=%s\n' "$(hosts_with 'done')" "$failed" "$status" >> "$GITHUB_OUTPUT"
  [[ $status != 0 ]] || return 0
  # Only a failed login counts, in a receipt or in JSON. A hook may print the same words about an ssh of its own.
  if grep -Eq '(^[[:alnum:]_.-]+: [a-z]+  ssh-failed:|"code":"ssh-failed")[^}]*Host key verification failed' "$folder/receipts"; then
    echo "::error::A host's key is unknown or has changed. Run ssh-keyscan HOST, check the keys, and put its lines into the input known-hosts."
  fi
  echo "::error::The delivery has failed${failed:+ on $failed}."
  exit "$status"
}

main
