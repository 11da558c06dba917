/** The effective configuration, for an archive that leaves the machine. A new kind of option does not compile until it has a row here. */
import type { Kind } from '../config/option.ts'
import { OPTION_NAMES, optionRow } from '../config/options.ts'
import type { AgentConfig } from '../config/options.ts'
import { printConfig } from '../config/print.ts'
import type { ResolvedConfig } from '../config/resolve.ts'
import { LEFT_OUT, safeText } from './safe-text.ts'

/** `shown`: as it is. `listed`: only the keys in `SHOWN_TEXTS`. `commands`: only the name or filter before each command. */
const POLICIES: Readonly<Record<Kind, 'shown' | 'listed' | 'host' | 'commands' | 'tags'>> = {
  text: 'listed',
  integer: 'shown',
  port: 'shown',
  bytes: 'shown',
  space: 'shown',
  rate: 'shown',
  'timed-rate': 'shown',
  duration: 'shown',
  boolean: 'shown',
  choice: 'shown',
  ip: 'shown',
  address: 'shown',
  path: 'shown',
  proxy: 'host',
  catalog: 'host',
  'host-list': 'shown',
  'name-list': 'shown',
  'pattern-list': 'shown',
  'upstream-names': 'shown',
  'origin-list': 'shown',
  'path-list': 'shown',
  tags: 'tags',
  'handler-list': 'commands',
  'hook-list': 'commands',
  // The path of an upstream may hold a token.
  'upstream-list': 'commands',
}

const SHOWN_TEXTS: ReadonlySet<string> = new Set(
  'name cluster serf-discover mirror-registry preheat-to no-proxy member-sources s3-endpoint s3-region s3-profile'.split(' '),
)

/** YAML, as `polycast agent --print-config` gives it. */
export function safeConfig(resolved: ResolvedConfig): string {
  const values = OPTION_NAMES.map((name) => [name, safeOption(optionRow(name), resolved.config[name])])
  return printConfig({ ...resolved, config: Object.fromEntries(values) as AgentConfig })
}

/** Returns the tags, and hides the value of each tag whose name suggests a secret. */
export function safeTags(tags: Readonly<Record<string, string>>): Record<string, string> {
  const isSecret = (name: string): boolean => /token|secret|passw|credential|key/i.test(name)
  return Object.fromEntries(Object.entries(tags).map(([name, value]) => [name, isSecret(name) ? LEFT_OUT : safeText(value)]))
}

function safeOption({ kind, key }: { kind: Kind; key: string }, value: unknown): unknown {
  if (value === '') return value
  switch (POLICIES[kind]) {
    case 'shown':
      return value
    case 'listed':
      return SHOWN_TEXTS.has(key) ? safeText(value as string) : LEFT_OUT
    case 'host':
      return safeText((value as string).replace(/^(\w+:\/\/)?.*@/s, '$1'))
    case 'tags':
      return safeTags(value as Record<string, string>)
    case 'commands':
      return (value as string[]).map((one) => `${one.slice(0, one.indexOf('=') + 1)}${LEFT_OUT}`)
  }
}
