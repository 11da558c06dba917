/** The table of the tiers and their parts, and the choice among them by name. */
import { checkAllScenarios, checkDocs, checkSampleScenarios } from './built.ts'
import { runOnNewerNodes } from './newer-node.ts'
import type { Context, Part } from './part.ts'
import { INSTALL_PROGRAMS, INTEROP_PROGRAMS, KUBERNETES_PROGRAMS, STORM_PROGRAMS, TESTBED_PROGRAMS } from './programs.ts'
import { checkComments, checkFormat, checkImports, checkLinks, checkLint, checkUnused } from './static.ts'
import { findPureTests, findTestFiles, runEach, runPure, runWhole } from './test-files.ts'
import { runTestbed } from './testbed.ts'

/**
 * Stages run one after the other, and the parts of a stage side by side. Later stages do not wait for the background. Its simulations run
 * at the lowest priority until the end. Its tests write much to the disk, so they take normal turns and are over long before the testbed.
 * The storm's tier begins before the background, with one file that runs alone. Its other files wait much, and share their time.
 */
export const STAGES = ['quick', 'storm', 'background', 'newer', 'loopback', 'testbed', 'kubernetes'] as const

/** The next stage begins at once. */
export const NOT_AWAITED: readonly Tier['stage'][] = ['storm', 'background']

export interface Tier {
  readonly name: string
  readonly stage: (typeof STAGES)[number]
  readonly parts: readonly Part[]
}

/** `npm test` runs this tier. It needs no root, and installs nothing outside the checkout. */
export const QUICK: Tier = {
  name: 'quick',
  stage: 'quick',
  parts: [
    { name: 'format', title: 'formatting', run: checkFormat },
    { name: 'lint', title: 'lint rules', run: checkLint },
    { name: 'rooms', title: 'direction of imports', run: checkImports },
    { name: 'unused', title: 'unused code and dependencies', run: checkUnused },
    { name: 'comments', title: 'plain comments', run: async (context) => checkComments(context) },
    { name: 'links', title: 'links and paths in the docs', run: async (context) => checkLinks(context) },
    { name: 'docs', title: 'generated docs', run: checkDocs },
    { name: 'sim', title: 'a sample of the simulated scenarios', run: checkSampleScenarios },
    { name: 'pure', title: 'tests beside the code', run: (context) => runPure(context, findPureTests(context)) },
    folderPart('smoke', 'the main jobs, with real agents'),
  ],
}

export const TIERS: readonly Tier[] = [
  QUICK,
  tierOf('storm', { ...folderPart('storm', 'random orders and faults, and the comparison with rsync'), programs: STORM_PROGRAMS }),
  {
    name: 'exhaustive',
    stage: 'background',
    parts: [
      { name: 'whole-sim', title: 'all simulated scenarios', run: checkAllScenarios },
      { name: 'whole-pure', title: 'all cases of the sampled tests', run: (context) => runWhole(context, findPureTests(context)) },
    ],
  },
  tierOf('newer', { name: 'newer', title: 'newer versions of Node', run: runOnNewerNodes }),
  tierOf('loopback', folderPart('features', 'each feature, with real agents')),
  tierOf('loopback', folderPart('faults', 'kills, full disks and hostile peers')),
  tierOf('loopback', { ...folderPart('interop', 'other programs and older versions'), programs: INTEROP_PROGRAMS }),
  tierOf('loopback', { ...folderPart('install', 'packages, installed and upgraded'), programs: INSTALL_PROGRAMS }),
  tierOf('testbed', { name: 'testbed', title: 'hosts in network namespaces', programs: TESTBED_PROGRAMS, run: runTestbed }),
  tierOf('kubernetes', { ...folderPart('kubernetes', 'the chart on real kubelets'), programs: KUBERNETES_PROGRAMS }),
]

/** The name for all tests with real agents on loopback. */
const PROCESS = { name: 'process', parts: ['smoke', 'features', 'faults', 'interop', 'install'] }

/** The parts that a name stands for: a tier's, or a single one. There are none for an unknown name. */
export function partsCalled(name: string): Part[] {
  const names = name === PROCESS.name ? PROCESS.parts : [name]
  return TIERS.flatMap((tier) => tier.parts.filter((part) => tier.name === name || names.includes(part.name)))
}

/** Names the tiers that are not chosen. Of a tier that is partly chosen, it names the other parts. */
export function namesLeftOut(chosen: ReadonlySet<Part>): string[] {
  return TIERS.flatMap(({ name, parts }) => {
    const left = parts.filter((part) => !chosen.has(part))
    return left.length === parts.length ? [name] : left.map((part) => part.name)
  })
}

function tierOf(stage: Tier['stage'], part: Part): Tier {
  return { name: part.name, stage, parts: [part] }
}

/** The tests in test/NAME, each file in a process of its own. */
function folderPart(name: string, title: string): Part {
  return { name, title, run: (context: Context) => runEach(context, findTestFiles(context, `test/${name}`)) }
}
