/** Gathers the facts for the checks of a plan (outputs/hazards) from a host's shell. */
import { isOfSource } from '../../../outputs/delivered.ts'
import { posix } from 'node:path'
import { MisreadExclusions } from '../../../outputs/hazards/misread-exclusions.ts'
import { pathsAbove, type MachineProbes, type PlanFacts } from '../../../outputs/hazards/plan-facts.ts'
import { RemovedFiles } from '../../../outputs/path-tally.ts'
import { HISTORY, releasesAbove } from '../../../outputs/release-links.ts'
import { hasChanges } from './direct-commit.ts'
import type { DirectPlan } from './direct-plan.ts'
import { onAll, type Answer, type HostShell } from './host-shell.ts'

export function directFacts(shell: HostShell, plan: DirectPlan, isCleaning: boolean): PlanFacts {
  const { terms, destination, files, steps, removals } = plan
  const { path, user, stat, absentDisks, isListDamaged, record } = destination
  const { entries } = terms
  const removed = new RemovedFiles(new MisreadExclusions(terms, path))
  for (const one of removals) if (one.found.kind !== 'directory') removed.add(one.path || files.name)
  return {
    ...{ ...terms, path, removed, absentDisks, isListDamaged, steps },
    stepsWithInner: () => steps,
    hasChanges: hasChanges(plan),
    otherUsers: record.otherUsers,
    keepsNoList: isCleaning || !record.isWritable,
    writer: user.uid === 0 ? undefined : { ...user, inheritsGroups: stat === 'bsd' },
    machine: probesOf(shell, plan),
    replacing: (kind) => steps.filter(({ action, entry, found }) => action !== 'keep' && entry.kind === kind && found !== undefined),
    isFound: (index) => (steps[index]!.found?.kind ?? 'directory') !== 'directory',
    isRecorded: (index) => isOfSource(terms.before, entries.pathAt(index)),
  }
}

function probesOf(shell: HostShell, { destination, files }: DirectPlan): MachineProbes {
  const { path, way, record, missingParent } = destination
  const ask = (paths: readonly string[], each: string): Promise<Answer> =>
    shell.ask('the look around the destination', onAll('for one in', paths, `; do ${each}; done`), { paths: paths.length })
  const passing = async (paths: readonly string[], test: string): Promise<Set<string>> =>
    new Set(paths.length === 0 || missingParent !== undefined ? [] : (await ask(paths, `if ${test}; then say is "$one"; fi`)).all('is'))
  return {
    existing: (paths) => passing(paths, `[ -e "$one" ] || case $(ls -dL "$one" 2>&1 >/dev/null) in *denied) ;; *) false ;; esac`),
    isDirectory: async (one) => files.at('')?.kind === 'directory' && (await passing([one], '[ -d "$one" ]')).size > 0,
    async inside(directories) {
      const each = `for name in "$one"/* "$one"/.[!.]* "$one"/..?*; do
        if [ -d "$name" ] && [ ! -L "$name" ]; then say directory "$name"; elif [ -e "$name" ] || [ -L "$name" ]; then say other "$name"; fi; done`
      if (directories.length === 0) return []
      const answer = await ask(directories, each)
      return ['other', 'directory'].flatMap((key) => answer.all(key).map((one) => ({ path: one, isDirectory: key === 'directory' })))
    },
    homeOf: async ({ home }) => (home === '' ? way.get(posix.dirname(path)) : files.at(home.slice(files.name.length + 1))),
    directoriesAbove: async () => pathsAbove(path).flatMap((one) => way.get(one) ?? []),
    losingCapabilities: (programs) => files.findCapable(programs.map(({ entry }) => entry.path)),
    releasesAbove: () => releasesAbove(path, async (one) => way.has(one)),
    hasHistory: async (directory) => way.has(`${directory}/${HISTORY}`),
    isParentDelivered: async () => record.isParentDelivered,
  }
}
