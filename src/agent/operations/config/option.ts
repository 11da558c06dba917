/**
 * The fields of one row of the option table, and the type of its value.
 *
 * The rows are in the `options-*.ts` files, and `options.ts` joins them. `option-kinds.ts` reads, checks and formats values. `resolve.ts`
 * decides which source wins.
 */
import type { TimedRate } from './timetable.ts'

/** The value that an option of each kind has once it was read: bytes, bytes per second and milliseconds are plain numbers. */
export interface KindValues {
  readonly text: string
  readonly integer: number
  readonly port: number
  readonly bytes: number
  /** A number of bytes. A value of at most 1 is a share of the disk instead. */
  readonly space: number
  readonly rate: number
  readonly 'timed-rate': TimedRate
  readonly duration: number
  readonly boolean: boolean
  readonly choice: string
  readonly ip: string
  /** HOST:PORT to listen at. */
  readonly address: string
  readonly path: string
  /** The URL of a proxy; its user and password are never shown. */
  readonly proxy: string
  /** `embedded`, or the address of etcd. */
  readonly catalog: string
  readonly 'host-list': readonly string[]
  /** Host names and IP addresses, without ports. */
  readonly 'name-list': readonly string[]
  readonly 'pattern-list': readonly string[]
  readonly 'origin-list': readonly string[]
  readonly 'path-list': readonly string[]
  readonly tags: Readonly<Record<string, string>>
  readonly 'handler-list': readonly string[]
  /** Each entry has the form NAME=COMMAND. */
  readonly 'hook-list': readonly string[]
  /** Each entry has the form NAME=URL. */
  readonly 'upstream-list': readonly string[]
  /** Names of upstreams in lower case, or `*`. */
  readonly 'upstream-names': readonly string[]
}

/** How an option is written and checked. */
export type Kind = keyof KindValues

/** A default that depends on the machine or on another option. `resolve.ts` computes it, and this describes it in words. */
export interface ComputedDefault {
  readonly computed: string
}

/** One option: everything that flags, validation, `--print-config` and the reference need to know of it. */
export interface OptionRow {
  /** The heading under which the option is listed. `options.ts` adds it to the row. */
  readonly group: string
  /** The key in the file. The flag `--KEY` (unless `flag` is set) and the variable `POLYCAST_KEY` are derived from it. */
  readonly key: string
  readonly kind: Kind
  readonly default: string | number | boolean | readonly string[] | Readonly<Record<string, string>> | ComputedDefault
  /** Bounds, both inclusive, in the unit of the kind. */
  readonly min?: number
  readonly max?: number
  /** True where 0 is allowed below `min` and means none or unlimited. */
  readonly zeroIsNone?: boolean
  /** True where an empty text (or path) is allowed and means none. */
  readonly emptyIsNone?: boolean
  /** True where the word off also means none. */
  readonly offIsNone?: boolean
  readonly choices?: readonly string[]
  /** The pattern that a text must match. `patternText` describes it in words. */
  readonly pattern?: string
  readonly patternText?: string
  /** Whether a running agent takes a new value from its configuration file on SIGHUP. Otherwise it needs a restart. */
  readonly isLive?: boolean
  /** The flag's name where one value is given at a time: `tag` for `tags`. */
  readonly flag?: string
  /** The placeholder for the value in help: `PORT`. */
  readonly placeholder?: string
  /** One line, for `--help`. */
  readonly summary: string
  /** The text for the reference: the option's meaning, the gains and costs of raising it, and when to change it. */
  readonly doc: string
}

/** The value type of a row: the union of its choices, or else the type of its kind. */
export type ValueOf<Row> = Row extends { readonly kind: 'choice'; readonly choices: readonly (infer Choice)[] }
  ? Choice
  : Row extends { readonly kind: infer K extends Kind }
    ? KindValues[K]
    : never
