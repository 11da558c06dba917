/** The flags and variables that the files of a service give to its program. They are used when that program is not running. */
import type { ProxyVariables } from '../../core/lib/mirror/registry-settings.ts'
import type { Machine } from '../machine.ts'

/** The words of a service's files, without comments and quotes: its unit, its drop-ins, and the usual files of variables. */
export async function serviceWords(machine: Machine, service: string): Promise<string[]> {
  const units = ['/etc', '/usr/local/lib', '/usr/lib', '/lib'].map((folder) => `${folder}/systemd/system/${service}.service`)
  const own = `/etc/systemd/system/${service}.service`
  const dropIns = (await machine.list(`${own}.d`)).filter((name) => name.endsWith('.conf')).map((name) => `${own}.d/${name}`)
  const unit = units.filter((path) => machine.isFile(path)).slice(0, 1)
  const words: string[] = []
  for (const path of [...unit, ...dropIns, `${own}.env`, `/etc/default/${service}`, `/etc/sysconfig/${service}`]) {
    if (!machine.isFile(path) || !machine.isReadable(path)) continue
    const text = ((await machine.read(path))?.toString('utf8') ?? '').replaceAll(/^\s*[#;].*$/gm, '').replaceAll('%%', '%')
    // The name before a list of words, as in `Environment=A=b` and `OPTIONS="--flag"`, is dropped.
    words.push(
      ...text
        .replaceAll(/["'\\]/g, '')
        .replaceAll(/^\s*(?:Environment=|\w+=(?=--))/gm, ' ')
        .split(/\s+/),
    )
  }
  return words
}

/** The proxy that a Go program takes from these variables; undefined if there is none. Names with `prefix` take precedence. */
export function proxyIn(variables: Readonly<Record<string, string | undefined>>, prefix = ''): ProxyVariables | undefined {
  const valueOf = (name: string): string | undefined =>
    [prefix + name, name, name.toLowerCase()].map((one) => variables[one]).find((value) => value !== undefined && value !== '')
  const proxy = { http: valueOf('HTTP_PROXY'), https: valueOf('HTTPS_PROXY'), exceptions: valueOf('NO_PROXY') }
  return proxy.http === undefined && proxy.https === undefined ? undefined : proxy
}
