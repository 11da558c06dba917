/**
 * Reads an Ansible inventory. The JSON that `ansible-inventory --list` and inventory scripts print needs no Ansible. That program turns
 * any other form into this one.
 */
import { fail } from '../../system/errors.ts'
import { asRecord, isRecord, parseJson } from '../../core/lib/unknown-values.ts'
import type { ListedHost } from '../shared/host-list.ts'
import { loginOf, textOf, unevaluated, type LoginFlags, type Variables } from './ansible-login.ts'
import { configuredVariables, evaluate, listInventory, type InventorySource } from './ansible-programs.ts'

interface Group {
  readonly hosts: readonly string[]
  readonly children: readonly string[]
  readonly variables: Variables
}

/** `text` is the content of the source. `problem` begins the error if Ansible cannot read it. Errors: usage. */
export async function readInventory(source: InventorySource, text: string, problem: string): Promise<Inventory> {
  const own = Inventory.of(parseJson(text), source.name)
  if (own !== undefined) return own
  const output = await listInventory(source, problem)
  // Plugins may print before the JSON.
  const listed = Inventory.of(parseJson(output.slice(output.search(/^\{/m))), source.name, source)
  if (listed !== undefined) return listed
  throw fail('usage', { reason: `${problem} The output of ansible-inventory is not the JSON that was expected.` })
}

export class Inventory {
  readonly hosts: readonly string[]
  /** The hosts of each group, with those of the groups below it. */
  readonly groups: ReadonlyMap<string, ReadonlySet<string>>
  /** The groups that have variables, from the weakest to the strongest. */
  readonly #ranked: [string, Group][]
  readonly #variables: Variables
  readonly #name: string
  /** The source, if Ansible has read it. */
  readonly #source: InventorySource | undefined

  /** Undefined if the JSON has another form than that of Ansible's script plugin. */
  static of(json: unknown, name: string, source?: InventorySource): Inventory | undefined {
    if (!isRecord(json)) return undefined
    const { _meta: meta, ...rest } = json
    const groups = new Map(Object.entries(rest).flatMap(([key, value]) => groupOf(value).map((group) => [key, group] as const)))
    return groups.size < Object.keys(rest).length ? undefined : new Inventory(groups, asRecord(asRecord(meta)['hostvars']), name, source)
  }

  private constructor(groups: ReadonlyMap<string, Group>, variables: Variables, name: string, source: InventorySource | undefined) {
    const hostsIn = (names: Iterable<string>): Set<string> => new Set([...names].flatMap((group) => groups.get(group)?.hosts ?? []))
    const below = (top: string): Set<string> => {
      const found = new Set([top])
      for (const group of found) for (const child of groups.get(group)?.children ?? []) found.add(child)
      return found
    }
    // An empty group appears only as the child of another.
    const names = new Set([...groups].flatMap(([group, { children }]) => [group, ...children]))
    const grouped = hostsIn([...names].filter((group) => group !== 'all' && group !== 'ungrouped'))
    this.hosts = [...hostsIn(names)]
    this.groups = new Map([...names].map((group) => [group, hostsIn(below(group))] as const))
      .set('all', new Set(this.hosts))
      .set('ungrouped', new Set(this.hosts.filter((host) => !grouped.has(host))))
    this.#ranked = ranked(groups)
    this.#variables = variables
    this.#name = name
    this.#source = source
  }

  has(host: string): boolean {
    return this.groups.get('all')!.has(host)
  }

  /** The logins of these hosts. `note` gets the possible causes of a failed login. Errors: usage, inventory-ignored. */
  async loginsOf(names: readonly string[], flags: LoginFlags, note: (sentence: string) => void): Promise<ListedHost[]> {
    const hosts = names.map((name) => ({
      name,
      where: `The host ${name.replace(/:.*@/s, ':…@')} of ${this.#name}`,
      variables: this.#variablesOf(name),
    }))
    const wanted = new Map(
      hosts.map(({ name, variables }) => [name, unevaluated(variables)] as const).filter(([, keys]) => keys.length > 0),
    )
    const [configured, values] = await Promise.all([
      configuredVariables().catch((error: unknown) => {
        if (this.#source !== undefined) throw error
        // JSON needs no Ansible, so a broken installation does not stop it.
        note((error as Error).message)
        return {}
      }),
      this.#source && wanted.size > 0 ? evaluate(this.#source, wanted) : undefined,
    ])
    const notes = new Set<string>()
    const logins = hosts.map((host) => {
      const variables = { ...host.variables, ...values?.get(host.name) }
      return loginOf({ ...host, variables }, configured, flags, (sentence) => notes.add(sentence))
    })
    for (const sentence of notes) note(`${this.#name}: ${sentence}`)
    return logins
  }

  #variablesOf(host: string): Variables {
    const inherited = this.#ranked.flatMap(([name, { variables }]) => (this.groups.get(name)!.has(host) ? [variables] : []))
    return Object.assign({}, ...inherited, asRecord(this.#variables[host])) as Variables
  }
}

/** A group may be a plain list of its hosts. The result is empty if the value is no group. */
function groupOf(value: unknown): Group[] {
  const group = Array.isArray(value) ? { hosts: value } : value
  if (!isRecord(group)) return []
  const { hosts = [], children = [], vars: variables = {} } = group
  const isKnown = Object.keys(group).length === 0 || ['hosts', 'children', 'vars'].some((key) => key in group)
  const [hostNames, childNames] = [hosts, children].map((list) => (list === null ? [] : textsOf(list)))
  return isKnown && hostNames && childNames ? [{ hosts: hostNames, children: childNames, variables: asRecord(variables) }] : []
}

function textsOf(list: unknown): string[] | undefined {
  const texts = Array.isArray(list) ? list.map(textOf) : undefined
  return texts?.every((text) => text !== undefined) ? texts : undefined
}

/** Ansible applies the variables of groups in the order of their depth, then of their priority, then of their names. */
function ranked(groups: ReadonlyMap<string, Group>): [string, Group][] {
  const depths = new Map([...groups.keys()].map((name) => [name, name === 'all' ? 0 : 1]))
  // Each round goes one level down. The limit ends a circle of groups.
  let level = new Set([...groups.keys()].filter((name) => name !== 'all'))
  for (let depth = 2; level.size > 0 && depth <= groups.size; depth++) {
    level = new Set([...level].flatMap((name) => groups.get(name)?.children ?? []))
    for (const name of level) depths.set(name, depth)
  }
  const priorityOf = ({ variables }: Group): number => Number(variables['ansible_group_priority'] ?? 1)
  return [...groups]
    .filter(([, { variables }]) => Object.keys(variables).length > 0)
    .toSorted(([a, one], [b, other]) => depths.get(a)! - depths.get(b)! || priorityOf(one) - priorityOf(other) || (a < b ? -1 : 1))
}
