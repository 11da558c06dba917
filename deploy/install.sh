#!/bin/sh
# Installs Polycast's executable for this machine from a release or a folder, after checking it against SHA256SUMS.
#
# The download goes into a hidden folder beside the destination. It takes the place of the installed command by one rename, and only
# after it has the right sum and has run once. So a failure at any step leaves the installed command as it was.
set -eu

# `npm run package` fills these in. Without a URL, the script installs from the folder that it is in.
RELEASE_URL=''
RELEASE_VERSION=''
# The process that shows the progress of the download.
progress=''

usage() {
  cat << END
Usage: sh install.sh [--from URL|FOLDER] [--dir DIR] [--version VERSION] [--timeout SECONDS]
  --from     where the executables and SHA256SUMS are; the default is ${RELEASE_URL:-the folder of this script}
  --dir      where the command goes; the default is ~/.local/bin, and /usr/local/bin for root
  --version  the version to take, if SHA256SUMS lists several
  --timeout  give up on a server that is silent for this long; the default is 30
END
}

main() {
  read_arguments "$@"
  detect_processor
  choose_source
  make_draft_folder
  fetch SHA256SUMS
  choose_executable
  printf 'Fetching %s\n' "$shown_from/$name"
  show_progress
  fetch "$name"
  end_progress
  verify
  put_in_place
  advise_on_path
}

# Ends the script with a cause ($1) and a remedy ($2).
fail() {
  end_progress
  printf 'install.sh: %s\n  %s\n  Nothing was installed or replaced.\n' "$1" "$2" >&2
  exit 1
}

fail_with_usage() {
  printf 'install.sh: %s\n' "$1" >&2
  usage >&2
  exit 2
}

has() {
  command -v "$1" > /dev/null 2>&1
}

read_arguments() {
  from=$RELEASE_URL dir='' version='' timeout=30
  while [ $# -gt 0 ]; do
    flag=${1%%=*}
    case $1 in
      -h | --help) usage && exit 0 ;;
      *=*) value=${1#*=} ;;
      *) value=${2:-} && if [ $# -gt 1 ]; then shift; fi ;;
    esac
    shift
    case $flag in
      --from) from=$value ;;
      --dir) dir=$value ;;
      --version) version=${value#v} ;;
      --timeout) timeout=$value ;;
      *) fail_with_usage "unknown argument $flag" ;;
    esac
    case $value in '' | -*) fail_with_usage "$flag needs a value" ;; esac
  done
  case $timeout in 0* | *[!0-9]*) fail_with_usage '--timeout needs a whole number of seconds above 0' ;; esac
}

detect_processor() {
  use_npm="With Node 26 or newer, install the npm package instead: npm install -g ./polycast-${RELEASE_VERSION:-VERSION}.tgz"
  [ "$(uname -s)" = Linux ] || fail "the executable is for Linux, and this system is $(uname -s)." "$use_npm"
  case $(uname -m) in
    x86_64 | amd64) processor=x64 ;;
    aarch64 | arm64) processor=arm64 ;;
    *) fail "the executable is for x64 and arm64, and this processor is $(uname -m)." "$use_npm" ;;
  esac
  case $(ldd --version 2>&1 || true) in *musl*) fail 'the executable needs glibc, and this system has musl.' "$use_npm" ;; esac
}

choose_source() {
  if [ -z "$from" ]; then
    from=$(dirname -- "$0")
    # When the script is piped, $0 is the name of the shell, and the current folder must not be taken for the script's own.
    if [ ! -f "$0" ] || [ ! -f "$from/SHA256SUMS" ]; then
      fail 'this copy of the script belongs to no release.' 'Name a release or a folder of packages: --from URL, or --from packages'
    fi
  fi
  from=${from%/}
  # The URL of a private mirror may contain a password, which messages leave out.
  shown_from=$(printf '%s\n' "$from" | sed 's|://[^/]*@|://|')
  case $from in
    http://* | https://*)
      if has curl; then
        fetcher=with_curl
      elif has wget; then
        fetcher=with_wget
      else
        fail 'neither curl nor wget is installed.' 'Install one, or copy the executable and SHA256SUMS here and give --from FOLDER.'
      fi
      ;;
    *) fetcher=from_folder ;;
  esac
  has sha256sum || fail 'sha256sum is not installed, so the executable cannot be verified.' 'Install coreutils.'
}

make_draft_folder() {
  other_dir='Choose another directory with --dir DIR.'
  if [ -z "$dir" ] && [ "$(id -u)" = 0 ]; then dir=/usr/local/bin; fi
  [ -n "$dir${HOME:-}" ] || fail 'HOME is not set.' 'Name a directory with --dir DIR.'
  dir=${dir:-$HOME/.local/bin}
  # Shells leave the tilde of --dir=~/bin as it is.
  case $dir in /*) ;; \~ | \~/*) dir=${HOME:?}${dir#?} ;; *) dir=$PWD/$dir ;; esac
  target=${dir%/}/polycast
  [ ! -d "$target" ] || fail "$target is a directory." "$other_dir"
  [ ! -L "$target" ] ||
    fail "$target is a link into another installation." 'Remove that first (npm uninstall -g polycast, if npm made it), or give --dir DIR.'
  draft=$({ umask 022 && mkdir -p "$dir" && mktemp -d "$dir/.polycast-install.XXXXXX"; } 2>&1) ||
    fail "cannot write to $dir: ${draft##*: }" "$other_dir"
  trap 'end_progress; rm -rf "$draft"' EXIT
  trap 'exit 129' HUP
  trap 'exit 130' INT
  trap 'exit 143' TERM
}

# Copies the file named $1 from the source into the draft folder.
fetch() {
  if said=$("$fetcher" "$from/$1" "$draft/$1" 2>&1); then return; else status=$?; fi
  # Debian builds BusyBox without the timeouts of wget, and that wget ends with SIGSEGV when it is given one.
  [ "$fetcher $status" != 'with_wget 139' ] || fail 'wget has crashed, as that of BusyBox may with a timeout.' 'Install curl or GNU wget.'
  # The three fetchers report a full disk in different ways. One more write tells it from a fault of the source.
  (dd if=/dev/zero bs=65536 count=16 >> "$draft/$1") 2> /dev/null ||
    fail "there is no space left in $dir." 'Free 200 MB there, or choose another directory with --dir DIR.'
  reason=$(printf '%s\n' "$said" | sed '/^$/d; /^Giving up/d' | sed -n '$p')
  fail "cannot fetch $shown_from/$1: $reason" 'Check that it exists and can be reached, and try again. --from names another URL or folder.'
}

# On a terminal, counts the megabytes of the executable as they arrive.
show_progress() {
  [ -t 1 ] || return 0
  : > "$draft/$name"
  while sleep 1 && kill -0 $$ 2> /dev/null; do
    printf '  %s MB of about 150\r' "$(($(wc -c < "$draft/$name") / 1000000))"
  done &
  progress=$!
}

end_progress() {
  [ -n "$progress" ] || return 0
  kill "$progress" 2> /dev/null || true
  progress=''
  printf '%24s\r' ''
}

# The user's .curlrc may name a proxy, so it is read. But its `include` would put the headers into the file.
with_curl() {
  curl --no-include --fail --silent --show-error --location --proto-redir "=https,${1%%:*}" \
    --connect-timeout "$timeout" --speed-limit 1 --speed-time "$timeout" --output "$2" "$1"
}

with_wget() {
  wget -T "$timeout" -t 1 -O "$2" "$1"
}

from_folder() {
  cat "$1" > "$2"
}

# Sets name and wanted_sum. A folder of packages may also have older builds, and then the version of this script is preferred.
choose_executable() {
  name='' versions='' count=0
  while read -r sum file || [ -n "$sum" ]; do
    # sha256sum also accepts a star for binary mode, a leading ./, capital letters in the sum, and the line ends of Windows.
    file=${file%"$(printf '\r')"} && file=${file#\*} && file=${file#./}
    case $file in */*) continue ;; polycast-*-linux-"$processor") ;; *) continue ;; esac
    listed=${file#polycast-}
    listed=${listed%-linux-*}
    name=$file wanted_sum=$(printf '%s\n' "$sum" | sed y/ABCDEF/abcdef/) versions="$versions $listed" count=$((count + 1))
    if [ "$listed" = "${version:-$RELEASE_VERSION}" ]; then return; fi
  done < "$draft/SHA256SUMS"
  [ "$count" -gt 0 ] ||
    fail "$shown_from/SHA256SUMS lists no executable for $processor." "Check --from, or build one: npm run package -- executable --arch $processor"
  if [ -n "$version" ] || [ "$count" -gt 1 ]; then
    fail "$shown_from has these versions:$versions." 'Choose one of them with --version, or another release with --from.'
  fi
}

verify() {
  sum=$(sha256sum < "$draft/$name")
  [ "${sum%% *}" = "$wanted_sum" ] ||
    fail "$name has the SHA-256 ${sum%% *}, but SHA256SUMS says $wanted_sum." 'Try again. If the sums still differ, do not use this source.'
  chmod 755 "$draft/$name"
  said=$("$draft/$name" --version 2>&1 < /dev/null) ||
    fail "the executable does not run here: $said" 'It needs glibc 2.28, libstdc++, and a --dir that is not mounted noexec.'
}

put_in_place() {
  advice=''
  if [ -e "$target" ]; then advice=' A running agent keeps its version until: polycast restart'; fi
  # After a power loss, a renamed file that was not yet on the disk could be empty. Some systems cannot sync a single file.
  sync "$draft/$name" 2> /dev/null || true
  said=$(mv -f "$draft/$name" "$target" 2>&1) || fail "cannot replace $target: ${said##*: }" "$other_dir"
  printf 'Installed Polycast %s as %s.%s\n' "$listed" "$target" "$advice"
}

advise_on_path() {
  found=$(command -v polycast || true)
  if [ -n "$found" ] && [ "$(readlink -f "$found")" = "$(readlink -f "$target")" ]; then return; fi
  if [ -n "$found" ]; then
    printf 'Your PATH finds %s instead.' "$found"
  else
    printf '%s is not on your PATH.' "$dir"
  fi
  quoted=\'$(printf '%s\n' "$dir" | sed "s/'/'\\\\''/g")\'
  case ${SHELL:-} in *csh) line="setenv PATH $quoted:\"\$PATH\"" ;; *) line="export PATH=$quoted:\"\$PATH\"" ;; esac
  printf ' Run this, and add it to the profile of your shell:\n  %s\n' "$line"
}

# If a download of this script breaks off, the shell sees no call or an open brace, and runs nothing.
{ main "$@"; }
