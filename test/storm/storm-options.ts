/** The choices for one storm. */
export interface StormOptions {
  /** Fixes the scenes and the faults, but not their timing. */
  readonly seed: number
  /** The time in which scenes and faults begin. */
  readonly seconds: number
  /** The names of the scenes to play. By default all. */
  readonly only?: readonly string[]
  /** The names of the faults of disks to play. By default all. */
  readonly disks?: readonly string[]
  /** Faults come often, and the storm goes on until it has played each kind of scene and fault. */
  readonly isThorough: boolean
  /** A busy loop runs on each core. */
  readonly isBusy: boolean
  /** The storm ends by breaking each promise itself. */
  readonly isSabotaged: boolean
  /** The logs stay even without a violation, and so do the agents' data. */
  readonly isKept: boolean
  /** It is the storm over ssh, which has scenes of its own. */
  readonly isOverSsh?: boolean
  /** For the storm over ssh: the built checkout whose program runs. By default this one. */
  readonly checkout?: string
}

/** The argument of the storm's process, as JSON. */
export interface StormRequest extends StormOptions {
  /** Takes the history, the logs and the data. */
  readonly folder: string
  /** The process has namespaces of its own. */
  readonly isSandboxed: boolean
  /** It can mount, freeze and shut down file systems on loop devices. */
  readonly hasLoopDisks: boolean
}

/** The storm's process writes its history into this file of the folder. */
export const HISTORY_FILE = 'history.json'
