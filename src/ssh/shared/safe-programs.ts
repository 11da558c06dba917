/**
 * Keeps the shell of root, or of sudo's user, from running a program that another user can change (docs/specs/23-ssh.md §10).
 *
 * The check is shell code, since it precedes every other command. It starts one `ls` for all paths, and one more for each level of links.
 * It has to trust /bin/sh, and the `id` and `ls` of the system's own folder.
 */
import { shellWord } from '../../core/lib/escaped-text.ts'

/** The programs that the scripts and the host's process start by name. */
const TOOLS = `sh bash sudo env id uname sleep date ps cat dd head tail tee cmp ls stat find df mkdir mkfifo rmdir mv cp rm ln readlink
  chmod chown chgrp touch sync flock tar gzip sed grep tr cut wc awk setsid getent getconf getfacl getcap ldd ldconfig curl wget
  b2sum sha256sum sha256 shasum md5sum cksum openssl dpkg rpm systemctl journalctl systemd-sysusers`.split(/\s+/)
/** Most commands need none of these, so an unsafe one is only named in `UNSAFE_PROGRAMS`, and its folder stays. */
const OPTIONAL = ['node', 'polycast', 'docker', 'podman', 'nerdctl', 'ctr', 'k3s']

/**
 * The function `unsafe` prints those of its paths that another user can change, or make lead elsewhere. A missing name is judged by its
 * directory, and is unsafe in a sticky one. In a shell that is not guarded, no path is unsafe. If every name has been listed as
 * closed, the paths need not be followed one by one.
 */
const UNSAFE = `nl='
'
unsafe() (
  [ -n "$trusted_uid" ] || exit 0
  set -f; IFS=$nl; export PATH="/usr/bin:/bin:$PATH" LC_ALL=C QUOTING_STYLE=literal
  seen=$nl; closed=$nl; open=$nl; links=; unsettled=0; next="$*"
  while names=; for rest in $next; do
    while case $rest in /*) ;; *) false ;; esac; do
      case $seen in *"$nl$rest$nl"*) break ;; esac
      unsettled=$((unsettled + 1)); [ ! -e "$rest" ] || { seen=$seen$rest$nl; names=$names$rest$nl; }
      rest=\${rest%/*}
    done
  done; [ -n "$names" ]; do
    next=
    for line in $(ls -ldn $names); do
      name=/\${line#* /}
      case $line in l*)
        to=\${name#* -> }; name=\${name%% -> *}; case $to in /*) ;; *) to=\${name%/*}/$to ;; esac
        links="$links$name -> $to$nl"; next=$next$to$nl ;;
      esac
      if is_closed "$line"; then closed=$closed$name$nl; unsettled=$((unsettled - 1)); else open=$open$name$nl; fi
    done
  done
  for path do case $path in /*) [ "$unsettled$open" = "0$nl" ] || is_safe "$path" ;; *) false ;; esac || printf '%s\\n' "$path"; done
)
is_closed() {
  IFS=' '; set -- $1; IFS=$nl
  case $name in /usr | /usr/bin | /bin) return ;; esac
  case $1 in l*) [ -k "\${name%/*}/" ] || return 0 ;; d????????[tT]*) ;; ?????w* | ????????w*) return 1 ;; esac
  [ "$3" = 0 ] || [ "$3" = "$trusted_uid" ]
}
is_safe() {
  [ -n "$1" ] || return 0
  if [ -e "$1" ]; then case $open in *"$nl$1$nl"*) return 1 ;; esac; case $closed in *"$nl$1$nl"*) ;; *) return 1 ;; esac
  elif [ -L "$1" ] || [ -k "\${1%/*}/" ]; then return 1; fi
  if [ -L "$1" ]; then
    for link in $links; do case $link in "$1 -> "*) [ -e "\${link#* -> }" ] && is_safe "\${link#* -> }" || return ;; esac; done
  fi
  is_safe "\${1%/*}"
}`

const EXPLAINING = `trap '[ $? != 127 ] || echo "polycast: $DROPPED_FOLDERS" >&2' EXIT; `

/**
 * Drops the unsafe folders from PATH. A safe folder with an unsafe tool moves to the end, so that hooks still find its other programs. It
 * is dropped too if no other folder has that tool.
 */
const CLEAN_PATH = `given_path=$PATH; usual_ifs=$IFS; set -f; IFS=:; set -- $PATH; IFS=$nl
folders=; programs=; reasons=; unset UNSAFE_PROGRAMS DROPPED_FOLDERS
for folder do folders=$folders\${folder:-.}$nl; programs=$programs\${folder:-.}/-$nl; done
without() { set -- "$1" $folders; folders=; for one do [ "$one" = "$1" ] || folders=$folders$one$nl; done; }
drop() { without "$1"; case $1 in /*) [ -d "$1" ] || return 0 ;; esac; reasons="$reasons PATH lacks $1, because another user can change $2."; }
comes_first() { for one in $folders; do [ ! -f "$one/\${1##*/}" ] || { [ "$one" = "\${1%/*}" ]; return; }; done; false; }
for program in $(unsafe $programs); do drop "\${program%/*}" it; done
set --; for folder in $folders; do for name in ${[...TOOLS, ...OPTIONAL].join(' ')}; do
  [ ! -e "$folder/$name" ] && [ ! -L "$folder/$name" ] || set -- "$@" "$folder/$name"
done; done
programs=$(unsafe "$@")
for program in $programs; do
  comes_first "$program" || continue
  before=$folders; without "\${program%/*}"; folders=$folders\${program%/*}$nl
  ! comes_first "$program" || folders=$before
done
before=; while [ "$folders" != "$before" ]; do before=$folders; for program in $programs; do
  case \${program##*/} in ${OPTIONAL.join(' | ')}) ;; *) ! comes_first "$program" || drop "\${program%/*}" "$program" ;; esac
done; done
for program in $programs; do ! comes_first "$program" || export UNSAFE_PROGRAMS="$UNSAFE_PROGRAMS \${program##*/}"; done
case "$UNSAFE_PROGRAMS " in *' node '*) node() { return 127; } ;; esac
[ -z "$reasons" ] || export DROPPED_FOLDERS="\${reasons# }"; explaining=${shellWord(EXPLAINING)}
[ -n "$folders$programs" ] || folders=/usr/bin$nl/bin
set -- $folders; IFS=:; export PATH="$*"; : "\${PATH:=/dev/null}"; IFS=$usual_ifs; set +f; set --`

/** The program's cache is below these folders. */
const CLEAN_FOLDERS = `[ -z "$TMPDIR" ] || [ -z "$(unsafe "$TMPDIR")" ] || unset TMPDIR
[ -z "$(unsafe "\${XDG_CACHE_HOME:-$HOME/.cache}")" ] || export XDG_CACHE_HOME=/var/tmp`

/** The exit codes of `guarding`. The script's last line of output then says why. */
export const GUARD_EXIT = { tools: 3, cache: 4 } as const

/**
 * The first commands of a shell. With `whom` set to `root`, another user's shell stays as it is. `cacheFolder` is that of `--ssh-cache`.
 * The script ends with 0, or with a code of `GUARD_EXIT`. It leaves the former PATH in `$given_path`.
 */
export function guarding(whom: 'root' | 'anyone', cacheFolder: string | undefined): string {
  return `${UNSAFE}
trusted_uid=$(PATH=/usr/bin:/bin:$PATH; id -u 2>/dev/null)${whom === 'root' ? '; [ "$trusted_uid" = 0 ] || trusted_uid=' : '; : "${trusted_uid:=0}"'}
[ -z "$trusted_uid" ] || { ${CLEAN_PATH}\n${CLEAN_FOLDERS}
  (command -v ls >/dev/null || [ -z "$reasons" ] || { echo; echo "$DROPPED_FOLDERS"; exit ${GUARD_EXIT.tools}; }
  ${cacheFolder === undefined ? '' : checkingCache(cacheFolder)})
}`
}

/**
 * Shell code that tests whether the `polycast` at `$program` may run. That depends on the files of its package, on the files that a
 * launcher script names, and on the Node that its first line asks for.
 */
export const IS_SAFE_POLYCAST: string = `{ [ -z "$trusted_uid" ] || [ -z "$(
  set -f; IFS=$nl; unsafe "$program"; real=$(readlink -f "$program") || echo unknown; read -r line <"$program"
  case $real in */dist/*) find -L "\${real%/dist/*}" ! -user 0 ! -user "$trusted_uid" -o -perm -020 -o -perm -002 || echo unknown ;; esac
  case $line in
    '#!'*env*node*) node -v >/dev/null || echo node ;;
    '#!'*) for file in $(grep -o "/[^ '\\"]*" "$program"); do [ ! -f "$file" ] || unsafe "$file"; done ;;
  esac)" ]; }`

/** A hook's command as a word of the guarded shell. If folders were dropped from PATH, and the hook misses a program, it says why. */
export function hookWord(command: string): string {
  return `\${DROPPED_FOLDERS:+"$explaining"}${shellWord(command)}`
}

/** As `hookWord`, for a process that the guarded shell has started. */
export function hookScript(command: string): string {
  return process.env['DROPPED_FOLDERS'] === undefined ? command : EXPLAINING + command
}

/** A missing folder is judged by the nearest one that exists. In a sticky directory it is made at once, before another user can. */
function checkingCache(folder: string): string {
  return `cache=${folder.startsWith('/') ? '' : '"$PWD"/'}${shellWord(folder)}; above=$cache
  while [ -n "$above" ] && [ ! -e "$above" ] && [ ! -L "$above" ]; do above=\${above%/*}; done
  echo; [ -z "$(unsafe "\${above:-/}")" ] || exit ${GUARD_EXIT.cache}
  [ ! -k "$above/" ] || { umask 022; mkdir -p "$cache" 2>&1 && [ -z "$(unsafe "$cache")" ]; } || exit ${GUARD_EXIT.cache}`
}
