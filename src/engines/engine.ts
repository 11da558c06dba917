/** What an engine is to the commands that set it up and check it. */
import type { Draft } from './draft.ts'
import type { Machine } from './machine.ts'
import type { Image, Mirror } from './names.ts'

export const ENGINE_NAMES = ['containerd', 'docker', 'podman', 'crio', 'k3s'] as const
export type EngineName = (typeof ENGINE_NAMES)[number]

/** What setup is to reach. */
export interface Wish {
  readonly mirror: Mirror
  /** The registries whose images are to come by the mirror; `*`: all that the engine can be told of. */
  readonly registries: readonly string[]
}

/** A command that makes an engine take its new configuration, and why it is needed. */
export interface Action {
  readonly command: string
  readonly reason: string
}

/** Where an engine asks for an image. */
export interface Way {
  /** The addresses that it asks before the registry itself, in this order: `http://127.0.0.1:5001`. */
  readonly mirrors: readonly string[]
  /** The file that says so, or would have to. */
  readonly file: string
  /** Where no mirror of that file is asked: why. */
  readonly reason?: string
  /** A command that mends that, where setup does not. */
  readonly remedy?: string
  /** The engine cannot be told of a mirror for this registry at all. */
  readonly isLimit?: boolean
}

/** A command that pulls an image, and one that forgets it again where it was pulled for the check alone. */
export interface PullCommand {
  readonly program: string
  readonly args: readonly string[]
  readonly after?: readonly string[]
  /** What this pull doesn't prove. */
  readonly caveat?: string
}

/** An engine that was found on a machine. */
export interface Engine {
  readonly name: EngineName
  /** With its version, where that is known: `containerd 2.2.1`. */
  readonly title: string
  /** The file that it reads first. */
  readonly config: string
  /**
   * Changes files of the draft so that the mirror is asked first and the registry itself next. Gives what somebody has to know who runs the engine: what he had set and
   * what becomes of it, what was not done and why.
   */
  plan(draft: Draft, wish: Wish): Promise<readonly string[]>
  /** What it does for an image with the files as the draft has them. */
  way(draft: Draft, image: Image): Promise<Way>
  /** What makes it take changes of these files; undefined where it reads them at each pull. */
  afterChange(files: readonly string[]): Promise<Action | undefined>
  /** What it has to be told because it runs with an older configuration than the disk has; undefined where it has taken that. */
  stale(draft: Draft): Promise<Action | undefined>
  pull(draft: Draft, image: Image): Promise<PullCommand | undefined>
}

/** What is told of an engine by flags. */
export interface Hints {
  /** The file that it reads, where that is not the one it would be found to read. */
  readonly config?: string
}

/** Finds an engine; undefined where the machine has none. With a configuration file it is taken to be there. */
export type FindEngine = (machine: Machine, hints: Hints) => Promise<Engine | undefined>

/** How a service of the machine is told something, whoever runs it. */
export async function serviceCommand(machine: Machine, verb: 'restart' | 'reload', service: string, pid?: number): Promise<string> {
  if (machine.hasSystemd()) return `systemctl ${verb} ${service}`
  if (verb === 'reload' && pid !== undefined) return `kill -HUP ${pid}`
  return `service ${service} ${verb}`
}

/** An action where a process began before one of its files was changed. */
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
