/** The interface of a container engine, for the commands that set it up and check it. */
import type { Draft } from './draft.ts'
import type { Machine } from './machine.ts'
import type { Image, Mirror } from './image-names.ts'

export const ENGINE_NAMES = ['containerd', 'docker', 'podman', 'crio', 'k3s'] as const
export type EngineName = (typeof ENGINE_NAMES)[number]

/** The goal of a setup. */
export interface Wish {
  readonly mirror: Mirror
  /** The registries whose images should come through the mirror. `*` means all that the engine can be configured for. */
  readonly registries: readonly string[]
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

/** An engine that was found on a machine. */
export interface Engine {
  readonly name: EngineName
  /** The name with the version, if that is known: `containerd 2.2.1`. */
  readonly title: string
  /** The file that it reads first. */
  readonly config: string
  /**
   * Changes the files of the draft so that the engine asks the mirror first and the registry next. Returns notes for the operator: the
   * effect on existing settings, and anything that was not done, with the reason.
   */
  plan(draft: Draft, wish: Wish): Promise<readonly string[]>
  /** The hosts that the engine would ask for an image, with the files of the draft. */
  way(draft: Draft, image: Image): Promise<Way>
  /** The action that makes the engine load changes of these files; undefined if it reads them at each pull. */
  afterChange(files: readonly string[]): Promise<Action | undefined>
  /** The action that is due if the engine runs with an older configuration than the disk has; otherwise undefined. */
  stale(draft: Draft): Promise<Action | undefined>
  pull(draft: Draft, image: Image): Promise<PullCommand | undefined>
}

/** Flags that help to find an engine. */
export interface Hints {
  /** The engine's configuration file, if it differs from the one that would be found. */
  readonly config?: string
}

/** Finds an engine; undefined if the machine has none. A hinted configuration file counts as proof that it is there. */
export type FindEngine = (machine: Machine, hints: Hints) => Promise<Engine | undefined>

/** The command that restarts or reloads a service, with or without systemd. */
export async function serviceCommand(machine: Machine, verb: 'restart' | 'reload', service: string, pid?: number): Promise<string> {
  if (machine.hasSystemd()) return `systemctl ${verb} ${service}`
  if (verb === 'reload' && pid !== undefined) return `kill -HUP ${pid}`
  return `service ${service} ${verb}`
}

/** Returns the action if one of the files was changed after the process started. */
export async function staleSince(
  draft: Draft,
  files: readonly string[],
  startedAt: number | undefined,
  action: () => Promise<Action>,
): Promise<Action | undefined> {
  if (startedAt === undefined) return undefined
  for (const file of files) {
    const changedAt = draft.machine.changedAt(file)
    if (changedAt !== undefined && changedAt > startedAt) return await action()
  }
  return undefined
}
