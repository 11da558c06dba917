/** The interface by which `main.ts` runs a named scenario of any simulator. Its figures are exact for its seed. */

/** Numbers, and the hash of the run under `trace`. */
export type Figures = Readonly<Record<string, number | string>>

export interface Outcome {
  readonly figures: Figures
  /** One sentence for each violated invariant or limit. */
  readonly violations: readonly string[]
}

export interface Runnable {
  /** A unique name made of simulator and scenario: `swarm/loss`. */
  readonly name: string
  readonly what: string
  /** The scenario takes long. It runs only when it is named, and is part of no check. */
  readonly isByHand: boolean
  /** The seed is the scenario's own unless given. */
  run(seed?: string): Outcome
  /** Formats the figures as one readable line. */
  describe(figures: Figures): string
}

/** Makes the scenarios of one simulator runnable. */
export function runnables<Scenario extends { readonly name: string; readonly what: string; readonly isByHand?: boolean }>(
  simulator: string,
  scenarios: readonly Scenario[],
  run: (scenario: Scenario, seed: string) => Outcome,
  describe: Runnable['describe'],
): Runnable[] {
  return scenarios.map((scenario) => {
    const { name, what, isByHand = false } = scenario
    return { name: `${simulator}/${name}`, what, isByHand, run: (seed = name) => run(scenario, seed), describe }
  })
}

/** A violation for each value that is above its limit. An undefined limit allows any value. */
export function exceeded(limits: readonly (readonly [what: string, value: unknown, most: number | undefined])[]): string[] {
  return limits.flatMap(([what, value, most = Infinity]) => (Number(value) > most ? `${what}: ${String(value)}; the limit is ${most}` : []))
}

/** A violation for each value that is below its minimum. An undefined minimum allows any value. */
export function missed(minimums: readonly (readonly [what: string, value: number, least: number | undefined])[]): string[] {
  return minimums.flatMap(([what, value, least = -Infinity]) => (value >= least ? [] : `${what}: ${value}; the minimum is ${least}`))
}

/** Rounds to a number of decimals. Infinity and NaN become −1, since JSON has no such numbers. */
export function rounded(value: number, decimals: number): number {
  return Number.isFinite(value) ? Math.round(value * 10 ** decimals) / 10 ** decimals : -1
}
