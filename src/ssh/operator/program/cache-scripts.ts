/** The shell scripts that fill one root of a host's cache. They keep to POSIX and BusyBox, and to the tools that were found. */
import { randomBytes } from 'node:crypto'
import { isIPv6 } from 'node:net'
import { fail } from '../../../system/errors.ts'
import { shellWord } from '../../../core/lib/escaped-text.ts'
import { UNPACKER } from './app-archive.ts'
import { FILE_LIST } from '../../shared/cache-layout.ts'
import { hasFitNode, IS_PRIVATE, type HostFacts } from './host-survey.ts'
import type { Part } from './program-parts.ts'

/** Exit codes of the scripts. */
export const EXIT = { unwritten: 1, wrongHash: 3, noBytes: 4, runtimeFailed: 5 } as const

const BLOCK_BYTES = 64 * 1024
const CONNECT_SECONDS = 2
const STALL_SECONDS = 15
/** How long to wait for the first byte when the download tool has no connect timeout of its own. */
const FIRST_BYTE_SECONDS = 3

const NODE_HASH = 'console.log(require("crypto").hash("sha256", require("fs").readFileSync(0)))'
const NODE_GET = 'require("http").get(process.argv[1], { agent: new (require("http").Agent)() }, (body) => body.pipe(process.stdout))'
const BASH_GET = String.raw`exec <>"/dev/tcp/$0/$1" && printf "GET %s HTTP/1.0\r\n\r\n" "$2" >&0 || exit
while read -r line && [[ $line = ??* ]]; do :; done; exec cat`

/** In each table the first tool that the host has is taken. */
const HASHERS = { sha256sum: 'sha256sum', openssl: 'openssl dgst -sha256', shasum: 'shasum -a 256', node: `node -e '${NODE_HASH}'` }
/** Commands that read exactly `$bytes` bytes. BusyBox's head reads ahead, so the survey does not report it as a usable tool. */
const READERS = { head: 'head -c "$bytes"', dd: 'dd bs="$bytes" count=1 iflag=fullblock 2>/dev/null' }
const DOWNLOADERS = {
  curl: `curl -q -fsg --noproxy '*' --connect-timeout ${CONNECT_SECONDS} "$url"`,
  'gnu-wget': `wget -q -O - --no-proxy --tries=1 --max-redirect=0 --connect-timeout=${CONNECT_SECONDS} "$url"`,
  bash: `bash --norc -c '${BASH_GET}' "$address" "$port" "$path"`,
  wget: 'wget -q -O - "$url"',
  node: `node -e '${NODE_GET}' "$url"`,
}

export class CacheScripts {
  readonly root: string
  readonly canDownload: boolean
  readonly #hasGzip: boolean
  readonly #hasher: string
  readonly #reader: string
  readonly #downloader: string

  /** Errors: host-unfit. */
  constructor(host: HostFacts, root: string) {
    const choose = (table: Record<string, string>): string =>
      Object.entries(table).find(([tool]) => (tool === 'node' ? hasFitNode(host) : host.tools.has(tool)))?.[1] ?? ''
    this.root = root
    this.#hasGzip = host.tools.has('gzip')
    this.#hasher = choose(HASHERS)
    this.#reader = choose(READERS)
    this.#downloader = choose(DOWNLOADERS)
    this.canDownload = this.#downloader !== ''
    const lacking = this.#hasher === '' ? 'sha256sum to check' : this.#reader === '' ? 'head or dd that can read' : undefined
    if (lacking !== undefined) throw fail('host-unfit', { host: host.name, reason: `it has no ${lacking} the program`, variant: 'tools' })
  }

  /** The name of the file that is sent to this host for a part: the gzipped one if the host can unpack it. */
  fileOf({ name, compressed }: Part): string {
    return this.#hasGzip && compressed !== undefined ? `${name}.gz` : name
  }

  /** Creates the root, and tests whether programs can run from it. Prints the output of `df`, or the reason for a failure. */
  prepare(): string {
    return `${this.#prologue()}
${MAKE_ROOT} || exit
${IS_PRIVATE} || { echo other users have access to it; exit 1; }
${CLEAN_UP}
echo '#!/bin/sh' | cat >"$partial" && chmod 700 "$partial" || exit
"$partial" 2>/dev/null || { echo it is mounted noexec; exit 1; }
df -Pk "$root" 2>/dev/null || :`
  }

  /**
   * Prints the names of the parts that exist and have the right hash. An NFS client may have cached that they were missing, so the script
   * first creates a file, which invalidates that cache.
   */
  look(parts: readonly Part[]): string {
    const looks = parts.map(
      ({ name, sha256 }) => `case $(${this.#hasher} <${name}) in *${sha256}*) chmod 700 ${name} && echo ${name} ;; esac`,
    )
    return this.#inRoot(`exec 2>/dev/null; true >"$partial"\n${looks.join('\n')}`)
  }

  /** Reads a part from the script's input: pieces, each after a line with its length, and then the line `0`. */
  receive(part: Part): string {
    // The input must be read to its end even if nothing can be written.
    return `while read -r bytes && [ "$bytes" -gt 0 ]; do ${this.#reader}; done | {
(${this.#store(part, 'cat')}); code=$?; cat >/dev/null; exit $code; }`
  }

  /**
   * Downloads a part from another host. A watcher prints a dot to the operator every second. It ends the download if that write fails, or
   * if the download stalls.
   */
  download(part: Part, address: string, { port, secret }: { readonly port: number; readonly secret: string }): string {
    const path = `/${secret}/${this.fileOf(part)}`
    const words = { address, port: String(port), path, url: `http://${isIPv6(address) ? `[${address}]` : address}:${port}${path}` }
    const source = `{
  ${Object.entries(words)
    .map(([name, value]) => `${name}=${shellWord(value)}`)
    .join(' ')}
  unset http_proxy HTTP_PROXY BASH_ENV
  ${this.#downloader} & getter=$!
  (
    trap '' PIPE; seen=0; left=${this.#downloader.includes('connect-timeout') ? STALL_SECONDS : FIRST_BYTE_SECONDS}
    while [ $left -gt 0 ] && sleep 1 4>&- && printf . >&4; do
      set -- $(ls -ln "$partial${this.fileOf(part).slice(part.name.length)}")
      if [ "$5" = "$seen" ]; then left=$((left - 1)); else seen=$5; left=${STALL_SECONDS}; fi
    done
    kill $getter
  ) >/dev/null 5>&- & watcher=$!
  wait $getter; kill $watcher
} 2>/dev/null`
    return `exec 4>&1; ${this.#store(part, source)}`
  }

  /** Makes or repairs the folder of a version, from parts that have been checked. */
  install(version: string, parts: readonly Part[]): string {
    const [node, app, executable] = ['node', 'app', 'polycast'].map((wanted) => parts.find(({ kind }) => kind === wanted)?.name)
    if (executable !== undefined)
      return this.#inRoot(`mkdir -p ${version} && ln -s ../${executable} "$partial" && mv -f "$partial" ${version}/polycast &&
echo polycast >"$partial" && mv -f "$partial" ${version}/${FILE_LIST}`)
    const runtime = node === undefined ? 'node' : `"$root/${node}"`
    // A version manager chooses the host's Node by the working directory, so the script returns to the directory that it started in.
    return this.#inRoot(`cd "$OLDPWD"
${runtime} -e ${shellWord(UNPACKER)} "$root/${app}" "$root/${version}" "$partial" && exit
${runtime} -e 0 >/dev/null 2>&1 && exit ${EXIT.unwritten}
exit ${EXIT.runtimeFailed}`)
  }

  /** Removes the given entries, or the whole root if `names` is omitted. It does nothing while another process runs or writes there. */
  remove(names?: readonly string[]): string {
    return this.#inRoot(`for file in use.* partial.*; do [ ! -e "$file" ] || exit; done
rm -rf ${names?.join(' ') ?? './*'}; cd /; rmdir "$root"`)
  }

  #store(part: Part, source: string): string {
    const { name, sha256, content } = part
    const isCompressed = this.fileOf(part) !== name
    return this.#inRoot(`keep() { tee "$1" || echo unwritten >&5; }
found=$({ ${source} | ${isCompressed ? 'keep "$partial.gz" | gzip -dc 2>/dev/null |' : ''}
  ${this.#atMost(content.length + 1)} | keep "$partial" | ${this.#hasher}; } 5>&1)
case $found in *unwritten*) exit ${EXIT.unwritten} ;; *${sha256}*) ;; *) [ -s "$partial" ] || exit ${EXIT.noBytes}; exit ${EXIT.wrongHash} ;; esac
${isCompressed ? `mv -f "$partial.gz" ${name}.gz &&` : ''} chmod 700 "$partial" || exit
# Another host with this home may run the file already, and NFS would take it from under that process.
cmp -s "$partial" ${name} 2>/dev/null || mv -f "$partial" ${name}`)
  }

  /** A filter that keeps a lying source from filling the disk. It passes on at least `bytes`, and less than one block more. */
  #atMost(bytes: number): string {
    if (this.#reader === READERS.head) return `head -c ${bytes}`
    return `dd bs=${BLOCK_BYTES} count=${Math.ceil(bytes / BLOCK_BYTES)} iflag=fullblock 2>/dev/null`
  }

  #inRoot(script: string): string {
    return `${this.#prologue()}\n${MAKE_ROOT} && ${IS_PRIVATE} && cd "$root" || exit ${EXIT.unwritten}\n${CLEAN_UP}\n${script}\n`
  }

  #prologue(): string {
    return `umask 077; unset NODE_OPTIONS GZIP; root=${shellWord(this.root)}; partial=$root/partial.${randomBytes(8).toString('hex')}`
  }
}

/** The mode is given, because a default access control list would override the umask. */
const MAKE_ROOT = 'mkdir -p -m 700 "$root"'
const CLEAN_UP = `trap 'rm -f "$partial" "$partial.gz"' EXIT; trap 'exit 1' HUP INT TERM PIPE`
