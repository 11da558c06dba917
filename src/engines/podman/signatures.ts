/**
 * The images for which podman and CRI-O want signatures (containers-policy.json(5), containers-registries.d(5)).
 *
 * These engines look for signatures under the name of the place that gave the manifest. Under the mirror's name there are none, and a
 * rejected image is not tried at the next place. So such images must not come through the mirror.
 */
import { parse } from 'yaml'
import { asRecord, parseJson } from '../../core/lib/unknown-values.ts'
import { flagValues, type Machine } from '../machine.ts'
import { isWithin } from '../image-names.ts'
import { configFolders, namesIn, textOf } from './user-files.ts'

/** The rules of one file: whether each scope has signatures. The empty scope is the default. */
interface Rules {
  readonly path: string
  readonly scopes: ReadonlyMap<string, boolean>
}

const WITHOUT_SIGNATURES = new Set<unknown>(['insecureAcceptAnything', 'reject'])

export class Signatures {
  /** The machine's policy files. */
  readonly policies: readonly string[]
  readonly #files: readonly Rules[]

  private constructor(files: readonly Rules[], policies: readonly string[]) {
    this.policies = policies
    this.#files = files
  }

  /** Reads the files of podman, of CRI-O and of all users, because they all take their mirrors from the same files. */
  static async read(machine: Machine): Promise<Signatures> {
    const users = (await configFolders(machine)).map((folder) => `${folder}/containers`)
    const system = machine.isFile('/etc/containers/policy.json') ? '/etc/containers' : '/usr/share/containers'
    const named = machine.root === '/' ? process.env['CONTAINERS_POLICY_CONF'] : undefined
    const policies = [...(named === undefined ? [] : [named]), ...[system, ...users].map((folder) => `${folder}/policy.json`)]
    const files: Rules[] = []
    for (const path of [...policies, ...(await policiesOfCrio(machine))])
      files.push({ path, scopes: parsePolicyScopes(await textOf(machine, path)) })
    for (const folder of ['/etc/containers', '/usr/share/containers', ...users]) {
      for (const path of await namesIn(machine, `${folder}/registries.d`, '.yaml'))
        files.push({ path, scopes: parseSignatureStoreScopes(await textOf(machine, path)) })
    }
    return new Signatures(
      files,
      files.map(({ path }) => path).filter((path) => /^\/etc\/.*\.json$/.test(path) && machine.isFile(path)),
    )
  }

  /** All scopes that the files name. */
  get scopes(): string[] {
    return this.#files.flatMap(({ scopes }) => [...scopes.keys()])
  }

  /**
   * Returns the path of the first configuration file that requires signatures, or says where to find them, for any image under `prefix`.
   * Returns undefined if no file does.
   */
  fileFor(prefix: string): string | undefined {
    return this.#files.find(({ scopes }) => {
      // When several scopes match, one that names the host wins over a wildcard or the default. Among equals, the longest wins.
      const rank = (scope: string): number => (scope.startsWith('*.') || scope === '' ? 0 : 1000) + scope.length
      const [nearest] = [...scopes].filter(([scope]) => scope === '' || isWithin(prefix, scope)).toSorted(([a], [b]) => rank(b) - rank(a))
      return nearest?.[1] === true || [...scopes].some(([scope, isSigned]) => isSigned && isWithin(withoutVersion(scope), prefix))
    })?.path
  }
}

/** Strips the tag or digest from a scope that names a single image. */
function withoutVersion(scope: string): string {
  return scope.replace(/(\/[^:@]*)[:@].*$/, '$1')
}

/**
 * Parses a `policy.json`, and returns for each scope whether it requires signatures. A malformed file counts as requiring none, because the
 * engine pulls nothing with it anyway.
 */
function parsePolicyScopes(text: string): Map<string, boolean> {
  const policy = asRecord(parseJson(text))
  const scopes = Object.entries({ '': policy['default'], ...asRecord(asRecord(policy['transports'])['docker']) })
  const isSigned = (list: unknown): boolean => Array.isArray(list) && list.some((one) => !WITHOUT_SIGNATURES.has(asRecord(one)['type']))
  return new Map(scopes.map(([scope, list]) => [scope, isSigned(list)]))
}

/**
 * Parses a file in `registries.d`, and returns for each scope whether it has a place to read signatures from. The file's default is left
 * out, because it applies to the mirror's name too.
 */
function parseSignatureStoreScopes(text: string): Map<string, boolean> {
  let value: unknown
  try {
    value = parse(text)
  } catch {
    value = undefined // the engine pulls nothing with invalid YAML, and reports the error itself
  }
  const isSigned = (one: Record<string, unknown>): boolean =>
    Boolean(one['lookaside'] ?? one['sigstore'] ?? one['use-sigstore-attachments'])
  return new Map(Object.entries(asRecord(asRecord(value)['docker'])).map(([scope, one]) => [scope, isSigned(asRecord(one))]))
}

/** CRI-O may have a policy of its own, and one for each namespace of Kubernetes (crio.conf(5)). */
async function policiesOfCrio(machine: Machine): Promise<string[]> {
  const args = (await machine.processes('crio')).at(0)?.args ?? []
  const files = ['/etc/crio/policy.json', ...flagValues(args, '--signature-policy')]
  const folders = ['/etc/crio/policies', ...flagValues(args, '--signature-policy-dir')]
  for (const path of ['/etc/crio/crio.conf', ...(await namesIn(machine, '/etc/crio/crio.conf.d', ''))]) {
    for (const [, isFolder, value = ''] of (await textOf(machine, path)).matchAll(/^\s*signature_policy(_dir)?\s*=\s*["'](\/[^"']+)/gm))
      (isFolder === undefined ? files : folders).push(value)
  }
  for (const folder of folders) files.push(...(await namesIn(machine, folder, '.json')))
  return files
}
