/** The table of the tiers and their parts, and the choice among them by name. */
import { runOnBinaryNode } from './binary-node.ts'
import { checkAllScenarios, checkDocs, checkKernels, checkSampleScenarios } from './built.ts'
import { addResults, type Context, type Part, type PartResult, type Stage } from './part.ts'
import {
  FEATURES_PROGRAMS,
  INSTALL_PROGRAMS,
  INTEROP_PROGRAMS,
  KUBERNETES_PROGRAMS,
  PACKAGES_PROGRAMS,
  STORM_PROGRAMS,
  TESTBED_PROGRAMS,
} from './programs.ts'
import { checkComments, checkFormat, checkImports, checkLinks, checkLint, checkLintWithTypes, checkTypes, checkUnused } from './static.ts'
import { findPureTests, findTestFiles, runEach, runPure, SLOW_SUFFIX } from './test-files.ts'
import { runTestbedShared, runTestbedTimed } from './testbed.ts'

export interface Tier {
  readonly name: string
  readonly parts: readonly Part[]
}

const PURE_LIMIT = { cpuSecs: 5, advice: `Make it cheaper, or let its name end with ${SLOW_SUFFIX}.` }
const SMOKE_LIMIT = { cpuSecs: 45, advice: 'Make it cheaper, or move some of its tests to test/features.' }
const CI_LIMIT = { cpuSecs: 90, advice: 'Make it cheaper, or mark the tests that only vary others with variation().' }

const STORM_FILE = 'test/storm/storm.test.ts'
const SSH_STORM_FILE = 'test/storm/ssh/ssh-storm.test.ts'
const SABOTAGE_FILES = ['test/storm/sabotage.test.ts', 'test/storm/ssh/ssh-sabotage.test.ts']

const TYPES: Part = { name: 'types', title: 'types', stage: 'quick', run: checkTypes }

/** `npm test` runs this tier. It needs no root, and installs nothing outside the checkout. */
export const QUICK: Tier = {
  name: 'quick',
  parts: [
    TYPES,
    { name: 'format', title: 'formatting', stage: 'quick', run: checkFormat },
    { name: 'lint', title: 'lint rules that need no types', stage: 'quick', run: checkLint },
    { name: 'rooms', title: 'direction of imports', stage: 'quick', run: checkImports },
    { name: 'comments', title: 'plain comments', stage: 'quick', run: async (context) => checkComments(context) },
    { name: 'links', title: 'links and paths in the docs', stage: 'quick', run: async (context) => checkLinks(context) },
    { name: 'docs', title: 'generated docs', stage: 'quick', run: checkDocs },
    { ...purePart('pure', 'the cheap tests beside the code', 'quick', (file) => !isSlow(file)), fileLimit: PURE_LIMIT },
    { ...folderPart('smoke', 'the main job, with real agents', 'quick'), fileLimit: SMOKE_LIMIT },
  ],
}

/** The checks of the same kinds that cost too much for the quick tier. They need no root either. */
const SLOW: Tier = {
  name: 'slow',
  parts: [
    { name: 'lint-types', title: 'all lint rules', stage: 'background', needsTypes: true, run: checkLintWithTypes },
    { name: 'unused', title: 'unused code and dependencies', stage: 'background', run: checkUnused },
    { name: 'kernels', title: 'the compiled kernels', stage: 'background', run: checkKernels },
    { name: 'sim', title: 'a sample of the simulated scenarios', stage: 'background', run: checkSampleScenarios },
    purePart('slow-core', 'the costly tests of core and the simulator', 'background', (file) => isSlow(file) && onlyComputes(file)),
    purePart('slow-pure', 'the other costly tests beside the code', 'shared', (file) => isSlow(file) && !onlyComputes(file)),
  ],
}

const STORM: Tier = {
  name: 'storm',
  parts: [
    stormPart('one-storm', 'random orders and faults', 'storm', (file) => file === STORM_FILE),
    stormPart('ssh-storm', 'random operators, faults and planted links over ssh', 'shared', (file) => file === SSH_STORM_FILE),
    stormPart(
      'storm-checks',
      "the storm's checks, and the comparison with rsync",
      'shared',
      (file) => ![STORM_FILE, SSH_STORM_FILE, ...SABOTAGE_FILES].includes(file),
    ),
  ],
}

const ON_TESTBED = { programs: TESTBED_PROGRAMS, fileLimit: CI_LIMIT }

const TESTBED: Tier = {
  name: 'testbed',
  parts: [
    { name: 'testbed-shared', title: 'hosts in network namespaces', stage: 'shared', ...ON_TESTBED, run: runTestbedShared },
    { name: 'testbed-timed', title: 'hosts whose datagrams or times count', stage: 'shared', ...ON_TESTBED, run: runTestbedTimed },
  ],
}

/** The tiers of CI that have a subject. All parts of such a tier need the same programs. */
const SUBJECTS: readonly Tier[] = [
  STORM,
  tierOf({ ...folderPart('features', 'each feature, with real agents', 'shared'), programs: FEATURES_PROGRAMS }),
  tierOf(folderPart('faults', 'kills, full disks and hostile peers', 'shared')),
  tierOf({ ...folderPart('interop', 'other programs and older versions', 'shared'), programs: INTEROP_PROGRAMS }),
  tierOf({ ...folderPart('install', 'the npm package and the executable', 'shared'), programs: INSTALL_PROGRAMS, needsTypes: true }),
  TESTBED,
  tierOf({ ...folderPart('kubernetes', 'the chart on real kubelets', 'shared'), programs: KUBERNETES_PROGRAMS }),
]

/** Its parts vary the checks of other tiers: more cases, other versions, other packages. */
const RELEASE: Tier = {
  name: 'release',
  parts: [
    { name: 'whole-sim', title: 'all simulated scenarios', stage: 'background', run: checkAllScenarios },
    {
      name: 'whole-tests',
      title: 'all cases and variations of the quick and slow tiers',
      stage: 'whole',
      run: (context) => runEach({ ...context, isWhole: true }, [...findPureTests(context), ...findTestFiles(context, 'test/smoke')]),
    },
    ...SUBJECTS.map(wholePart),
    stormPart('sabotage', 'further storms, in which each check must fire', 'release', (file) => SABOTAGE_FILES.includes(file)),
    { name: 'binary-node', title: "the binary's version of Node", stage: 'release', run: runOnBinaryNode },
    {
      name: 'packages',
      title: 'the other packages, installed and upgraded',
      stage: 'release',
      programs: PACKAGES_PROGRAMS,
      needsTypes: true,
      run: (context) => runEach(context, findTestFiles(context, 'test/packages')),
    },
  ],
}

export const TIERS: readonly Tier[] = [QUICK, SLOW, ...SUBJECTS, RELEASE]

/** Names that stand for several tiers or parts. */
export const SETS: Readonly<Record<string, readonly string[]>> = {
  ci: TIERS.filter((tier) => tier !== RELEASE).map(({ name }) => name),
  process: ['smoke', 'features', 'faults', 'interop', 'install'],
}

/** The parts that a name stands for: those of a set or a tier, or a single one. There are none for an unknown name. */
export function partsCalled(name: string): Part[] {
  const names = Object.hasOwn(SETS, name) ? SETS[name]! : [name]
  return TIERS.flatMap((tier) => tier.parts.filter((part) => names.includes(tier.name) || names.includes(part.name)))
}

/** The parts that the names stand for, and the check of types if one of them needs it. */
export function partsToRun(names: readonly string[]): Set<Part> {
  const parts = names.flatMap(partsCalled)
  return new Set(parts.some(({ needsTypes }) => needsTypes === true) ? [TYPES, ...parts] : parts)
}

/** Names the tiers that are not chosen. Of a tier that is partly chosen, it names the other parts. */
export function namesLeftOut(chosen: ReadonlySet<Part>): string[] {
  return TIERS.flatMap(({ name, parts }) => {
    const left = parts.filter((part) => !chosen.has(part))
    return left.length === parts.length ? [name] : left.map((part) => part.name)
  })
}

function tierOf(part: Part): Tier {
  return { name: part.name, parts: [part] }
}

/** The variations of a tier, and all cases of its sampled tests. */
function wholePart({ name, parts }: Tier): Part {
  const { fileLimit: _fileLimit, ...first } = parts[0]!
  const run = async (context: Context): Promise<PartResult> =>
    addResults(await Promise.all(parts.map((part) => part.run({ ...context, isWhole: true }))))
  return { ...first, name: `whole-${name}`, title: `all cases and variations of ${name}`, stage: 'whole', run }
}

/** The tests in test/NAME, each file in a process of its own. */
function folderPart(name: string, title: string, stage: Stage): Part {
  return { name, title, stage, fileLimit: CI_LIMIT, run: (context: Context) => runEach(context, findTestFiles(context, `test/${name}`)) }
}

/** Some of the tests beside the code, each room in a process of its own. */
function purePart(name: string, title: string, stage: Stage, isChosen: (file: string) => boolean): Part {
  return { name, title, stage, fileLimit: CI_LIMIT, run: (context: Context) => runPure(context, findPureTests(context).filter(isChosen)) }
}

/** A storm uses the cores for as long as it lasts, so its files have no limit. */
function stormPart(name: string, title: string, stage: Stage, isChosen: (file: string) => boolean): Part {
  const run = (context: Context): Promise<PartResult> => runEach(context, findTestFiles(context, 'test/storm').filter(isChosen))
  return { name, title, stage, programs: STORM_PROGRAMS, run }
}

function isSlow(file: string): boolean {
  return file.endsWith(SLOW_SUFFIX)
}

/** The code of these folders has no clock, so its tests may wait for the CPU as long as it takes. */
function onlyComputes(file: string): boolean {
  return /^src\/(?:core|sim)\//.test(file)
}
