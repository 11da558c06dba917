/** The base class of container engines, for the commands that set it up, check it and load images into it. */
import type { ProxyVariables } from '../core/lib/mirror/registry-settings.ts'
import type { Draft } from './draft.ts'
import type { Handover } from './handover/engine-handover.ts'
import { serviceWords } from './handover/service-files.ts'
import type { Machine } from './machine.ts'
import { variablesIn, type Process } from './processes.ts'
import type { Image, Mirror } from './image-names.ts'

export const ENGINE_NAMES = ['containerd', 'docker', 'podman', 'crio', 'k3s'] as const
export type EngineName = (typeof ENGINE_NAMES)[number]

/** The goal of a setup. */
export interface Wish {
  readonly mirror: Mirror
  /** The registries whose images should come through the mirror. `*` means all that the engine can be configured for. */
  readonly registries: readonly string[]
  /** Takes the upstreams of each registry, and decides whether the registry may have the mirror. */
  readonly handover: Handover
}

/** A command that makes an engine take its new configuration, and why it is needed. */
export interface Action {
  readonly command: string
  readonly reason: string
}

/** The hosts that an engine asks for an image. */
export interface Way {
  /** The addresses that it asks before the registry itself, in this order: `http://127.0.0.1:5001`. */
  readonly mirrors: readonly string[]
  /** The file that has this setting, or should have it. */
  readonly file: string
  /** The reason, if no mirror of that file is asked. */
  readonly reason?: string
  /** A command that fixes this, if setup does not. */
  readonly remedy?: string
  /** The engine cannot use a mirror for this registry at all. */
  readonly isLimit?: boolean
}

/** A command that pulls an image. `after` removes the image again if it was pulled only for the check. */
export interface PullCommand {
  readonly program: string
  readonly args: readonly string[]
  readonly after?: readonly string[]
  /** A note on the limits of this pull as a test. */
  readonly caveat?: string
}

/** How to reach an engine's images. */
export interface Access {
  /** The client's program, with the words that always follow it: `k3s ctr`. */
  readonly client: readonly [string, ...string[]]
  /** The daemon's socket, if the client has to be told of it. */
  readonly socket?: string
  /** Set for a containerd that serves Kubernetes. The snapshotter is that of its CRI plugin, unless it is the default. */
  readonly kubernetes?: { readonly snapshotter: string | undefined }
}

/** The facts about an engine's installation. */
export interface Installation {
  readonly machine: Machine
  /** The file that it reads first. */
  readonly config: string
  readonly version?: readonly number[]
  readonly running?: Process
}

/** An engine that was found on a machine. */
export abstract class Engine<Found extends Installation = Installation> {
  readonly name: EngineName
  /** The name with the version, if that is known: `containerd 2.2.1`. */
  readonly title: string
  readonly config: string
  protected readonly found: Found

  constructor(name: EngineName, label: string, found: Found) {
    this.name = name
    this.title = found.version === undefined ? label : `${label} ${found.version.join('.')}`
    this.config = found.config
    this.found = found
  }

  /**
   * Changes the files of the draft so that the engine asks the mirror first and the registry next. Returns notes for the operator: the
   * effect on existing settings, and anything that was not done, with the reason.
   */
  abstract plan(draft: Draft, wish: Wish): Promise<readonly string[]>
  /** The proxy that the engine pulls through; undefined if it has none. */
  abstract proxy(): Promise<ProxyVariables | undefined>
  /** The registries that the engine's files name and that could have the mirror, as `HOST[:PORT][/PATH]`. */
  abstract registries(draft: Draft): Promise<readonly string[]>
  /** The hosts that the engine would ask for an image, with the files of the draft. */
  abstract way(draft: Draft, image: Image): Promise<Way>
  /** The action that makes the engine load changes of these files; undefined if it reads them at each pull. */
  abstract afterChange(files: readonly string[]): Promise<Action | undefined>
  /** The action that is due if the engine runs with an older configuration than the disk has; otherwise undefined. */
  abstract stale(draft: Draft): Promise<Action | undefined>
  abstract pull(draft: Draft, image: Image): Promise<PullCommand | undefined>
  abstract access(draft: Draft): Promise<Access>

  /** The action that restarts or reloads a service, with or without systemd. */
  protected serviceAction(verb: 'restart' | 'reload', service: string, reason: string): Action {
    const { machine, running } = this.found
    if (machine.isDirectory('/run/systemd/system')) return { command: `systemctl ${verb} ${service}`, reason }
    return { command: verb === 'reload' && running !== undefined ? `kill -HUP ${running.pid}` : `service ${service} ${verb}`, reason }
  }

  /** Returns the environment of the running engine or, if that cannot be read, the variables in its service files. */
  protected async variables(service: string): Promise<Readonly<Record<string, string>>> {
    const { machine, running } = this.found
    return Object.keys(running?.variables ?? {}).length > 0 ? (running?.variables ?? {}) : variablesIn(await serviceWords(machine, service))
  }

  /** Whether one of the files was changed after the engine started. */
  protected isOlderThan(files: readonly string[]): boolean {
    const { machine, running } = this.found
    return running !== undefined && files.some((file) => (machine.changedAt(file) ?? -Infinity) > running.startedAt)
  }
}

/** Finds an engine; undefined if the machine has none. A configuration file that the user has `named` counts as proof that it is there. */
export type FindEngine = (machine: Machine, named: string | undefined) => Promise<Engine | undefined>
