/** The stories of the storm over ssh. Each has a site of its own. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Random } from '#src/core/lib/random.js'
import { KIB, MIB, sampleBytes } from '../../testing/cluster.ts'
import { chance } from '../play/chance.ts'
import { MOMENTS, strike, untilArrived, untilStaged, VICTIMS } from './kills.ts'
import { addOwnFiles, meddle } from './meddling.ts'
import { mistakes, playRehearsed, sendForeign } from './mistakes.ts'
import { plantLink, plantPrograms, raceLinks, removePrograms, useOwnLink } from './planting.ts'
import { WAYS, type Login, type RoundWishes, type Site, type Wishes } from './site.ts'
import { haveBytesOf, HOSTS, type Cause, type Host, type Intent, type Round, type Shape, type User } from './story.ts'

export interface SshScene {
  readonly shapes: readonly Shape[]
  /** The users who may own its site. */
  readonly owners: readonly User[]
  readonly play: (site: Site) => Promise<unknown>
}

const PLAIN: readonly Shape[] = ['file', 'directory', 'directory', 'several']
const TREES: readonly Shape[] = ['directory', 'directory', 'several', 'release']
const ANYBODY: readonly User[] = ['root', 'deploy', 'other']

/** The longest time for which an operator is suspended, as by Ctrl-Z, so that another one can overtake it. */
const SUSPENDED_MS = 2500

export const SSH_SCENES: Readonly<Record<string, SshScene>> = {
  series: { shapes: PLAIN, owners: ANYBODY, play: series },
  sources: { shapes: ['several'], owners: ANYBODY, play: series },
  mistakes: { shapes: ['directory'], owners: ANYBODY, play: mistakes },
  rivals: { shapes: TREES, owners: ANYBODY, play: rivals },
  kills: { shapes: ['file', ...TREES], owners: ANYBODY, play: kills },
  hurried: { shapes: PLAIN, owners: ANYBODY, play: hurried },
  updates: { shapes: PLAIN, owners: ANYBODY, play: updates },
  releases: { shapes: ['release'], owners: ANYBODY, play: releases },
  links: { shapes: ['file', ...TREES], owners: ['other'], play: links },
  programs: { shapes: [...PLAIN, 'release'], owners: ['root'], play: programs },
}

/** Logins and ways take turns, with any flags, while hosts go down and return, and change the site themselves. */
async function series(site: Site): Promise<void> {
  const { random } = site
  const next = async (): Promise<Wishes> => {
    const build = site.newBuild({ kind: chance(random, 0.25) ? 'hashed' : undefined, checkout: site.story.name })
    await meddle(site, build)
    return { login: site.anyLogin(), build, isDeleting: chance(random, 0.25), isReplacing: chance(random, 0.2) }
  }
  for (let left = 2; left > 0; left--) {
    const hook = random.pick([undefined, undefined, 'good', 'good', 'failing'] as const)
    const mode = random.pick([undefined, undefined, 0o600, 0o640])
    const wishes = { ...(await next()), mode, owner: random.pick([undefined, 'other'] as const), hook, isDryRun: chance(random, 0.15) }
    await playWithout(site, chance(random, 0.4) ? random.pick(HOSTS) : undefined, site.send(wishes))
  }
  const last = await next()
  await site.play([site.send(last)])
  if (site.story.shape === 'several' && chance(random, 0.5)) await sendForeign(site, { login: last.login, way: 'direct' })
}

/** A second operator begins while the first one is suspended, and then two begin at once. */
async function rivals(site: Site): Promise<void> {
  const { random } = site
  const first = site.anyLogin()
  // Each user has a history of releases of its own.
  const wishes = (): Wishes => ({ ...anyWishes(site), ...(site.story.shape === 'release' && { login: twinOf(first, random) }) })
  await site.play([site.send({ ...wishes(), login: first })])
  const slow = site.send({ ...wishes(), build: site.newBuild({ bulk: 128 * KIB }), flags: ['--rate', '1MB/s'] })
  const quick = site.send(wishes())
  const meanwhile: RoundWishes['meanwhile'] = async (running, start) => {
    await untilStaged(site, random.pick(HOSTS), running)
    running.kill('SIGSTOP')
    const second = start(quick)
    await Promise.race([second.result, sleep(SUSPENDED_MS)])
    running.kill('SIGCONT')
  }
  await site.play([slow], { meanwhile })
  await site.play([site.send(wishes()), site.send(wishes())])
  if (site.story.shape === 'release') await site.play([site.about('releases', first)])
}

/** A command, a connection or a host's processes are killed. The next operator may come at once, and then meets the lock. */
async function kills(site: Site): Promise<void> {
  const { random } = site
  const first = site.anyLogin()
  const login = (): Login => (site.story.shape === 'release' ? twinOf(first, random) : site.anyLogin())
  await site.play([site.send({ ...anyWishes(site), login: first })])
  for (const victim of random.shuffle([...VICTIMS]).slice(0, 2)) {
    const blow = { victim, host: random.pick(HOSTS), moment: random.pick(MOMENTS) }
    const doomed = site.send({ ...anyWishes(site), login: login(), build: site.newBuild({ bulk: 128 * KIB }), flags: ['--rate', '1MB/s'] })
    const next = chance(random, 0.3) ? site.send({ ...anyWishes(site), login: login() }) : undefined
    const meanwhile: RoundWishes['meanwhile'] = async (running, start) => {
      await strike(site, running, blow)
      if (next !== undefined) start(next)
    }
    const causes = victim === 'command' ? {} : { [blow.host]: victim === 'connection' ? 'cut' : 'killed' }
    await site.play([doomed], { causes, meanwhile })
  }
  if (site.story.shape === 'release') await site.play([site.about('releases', first)])
  await site.play([site.send({ ...anyWishes(site), login: login() })])
}

/** `--timeout` is too short, twice. The third try has to use the bytes that have arrived. */
export async function hurried(site: Site, beforeLastTry?: () => Promise<void>): Promise<void> {
  const wishes = { ...anyWishes(site), way: site.random.pick(WAYS) }
  await site.play([site.send({ ...wishes, way: 'direct' })])
  const build = site.newBuild({ bulk: 12 * MIB })
  // A busy machine may use up the time for its logins. Such a try does not count, and the next one gets more time.
  for (let seconds = 2, left = 2; left > 0 && seconds < 30;) {
    const flags = ['--timeout', `${seconds}s`, '--rate', `${Math.round(5000 / seconds)}kB/s`]
    const { commands } = await site.play([site.send({ ...wishes, build, flags })], { causes: onAll('timeout') })
    if (HOSTS.some((host) => haveBytesOf(commands[0]!, host) >= 256 * KIB)) left--
    else seconds *= 2
  }
  await beforeLastTry?.()
  await site.play([site.send({ ...wishes, build })])
}

/** A large file changes a little in each build. Its older version is a part that a killed command has left, or it is edited or missing. */
async function updates(site: Site): Promise<void> {
  const { random } = site
  const login = site.anyLogin()
  let bulk: Buffer = sampleBytes(site.story.name, 5 * MIB)
  const next = (flags: readonly string[], similarAt?: readonly Host[]): Intent => {
    const at = random.pick([0, 1, 2, 3, 4]) * MIB
    bulk = Buffer.concat([bulk.subarray(0, at), Buffer.from('a new line'), bulk.subarray(at + random.pick([0, 10, 9000]))])
    return site.send({ login, way: 'direct', build: site.newBuild({ bulk }), flags, similarAt })
  }
  const always = ['--differences', 'always']
  await site.play([site.send({ login, way: 'direct' })])
  const meanwhile: RoundWishes['meanwhile'] = async (running) => {
    if (await untilArrived(site, random.pick(HOSTS), running, MIB)) running.kill('SIGKILL')
  }
  await site.play([next(['--rate', '4MB/s'])], { meanwhile })
  await site.play([next(random.pick([always, ['--rate', '4MB/s']]))])
  const [edited, missing, intact] = random.shuffle([...HOSTS]) as [Host, Host, Host]
  const editing = random.pick(['echo edited | dd of=index bs=1k seek=2000 conv=notrunc', 'echo edited >>index', 'truncate -s -99999 index'])
  await site.world.run(edited, 'root', `cd ${site.path}; ${editing}`)
  await site.world.run(missing, 'root', `rm ${site.path}/index`)
  await site.play([next(always, [edited, intact])])
  await site.play([site.send({ login, way: 'relay', build: site.newBuild({ bulk }), flags: always })])
}

/** Releases and an undo, which some hosts miss. The application writes into a shared folder and into its release. */
async function releases(site: Site): Promise<void> {
  const { random } = site
  const first = site.anyLogin()
  const release = (hook: Wishes['hook']): Intent => site.send({ login: twinOf(first, random), hook })
  await site.play([release('good')])
  await addOwnFiles(site, ['current/uploads/mine', 'current/report.txt'])
  const build = site.newBuild()
  const slip = random.pick<Partial<Wishes>>([
    { forgotten: ['--shared'] },
    { forgotten: ['--shared'] },
    { forgotten: ['--then'], isMistyped: true },
    { forgotten: ['--shared', '--then'], isMistyped: true },
    { typed: [build.source, '--dest', `${site.dest}/`], isMistyped: true },
  ])
  const { exit } = await playRehearsed(site, site.send({ login: twinOf(first, random), hook: 'good', build, ...slip }))
  if (exit !== 0) await site.play([release('good')])
  for (const step of random.shuffle(['undo', 'release'])) {
    const intent = step === 'undo' ? site.about('undo', twinOf(first, random)) : release(random.pick(['good', 'good', 'failing'] as const))
    await playWithout(site, chance(random, 0.8) ? random.pick(HOSTS) : undefined, intent)
    await site.play([site.about('releases', twinOf(first, random))])
  }
  await site.play([site.send({ login: twinOf(first, random), hook: 'good', flags: ['--keep', '2'] })])
}

/** Root delivers to a user's site, and that user has planted links. In the end it also plants them during a delivery. */
async function links(site: Site): Promise<void> {
  const { random } = site
  const asRoot = (): Intent => site.send({ ...anyWishes(site), login: twinOf('root', random), hook: 'good' })
  if (chance(random, 0.3)) await useOwnLink(site)
  await site.play([asRoot()])
  const causes: Partial<Record<Host, Cause>> = {}
  for (const host of HOSTS) {
    const cause = await plantLink(site, host)
    if (cause !== undefined) causes[host] = cause
  }
  await site.play([asRoot()], { causes })
  await site.world.runOnAll('root', `rm -rf ${site.path}; install -d -o other -g other ${site.path} ${site.path}/sub ${site.path}/lib`)
  let stops: (() => Promise<void>)[] = []
  await site.play([asRoot()], {
    causes: onAll('race'),
    meanwhile: async () => (stops = HOSTS.map((host) => raceLinks(site, host))),
    afterwards: () => Promise.all(stops.map((stop) => stop())),
  })
}

/** Root delivers by both logins and both ways, while another user has programs in its PATH. */
async function programs(site: Site): Promise<void> {
  for (const host of HOSTS) await plantPrograms(site, host)
  const ways = site.random.shuffle([...WAYS])
  for (const login of ['sudo', 'root'] as const) await site.play([site.send({ login, way: ways.pop()!, hook: 'good' })])
  await removePrograms(site)
}

/** A first delivery with `--delete` would be refused, and the scene would have no site to play on. */
function anyWishes(site: Site): Wishes {
  return { login: site.anyLogin(), isDeleting: chance(site.random, 0.5) && site.story.rounds.length > 0 }
}

/** A login that writes as the same user. */
function twinOf(login: Login, random: Random): Login {
  return login === 'deploy' ? login : random.pick(login === 'root' || login === 'sudo' ? ['root', 'sudo'] : ['other', 'sudo-user'])
}

/** Plays a command while a host is down, if one is given. */
async function playWithout(site: Site, down: Host | undefined, intent: Intent): Promise<void> {
  const causes = { ...(intent.hook === 'failing' && onAll('hook')), ...(down !== undefined && { [down]: 'down' }) }
  if (down !== undefined) site.world.setDown(down, true)
  await site.play([intent], { causes })
  if (down !== undefined) site.world.setDown(down, false)
}

function onAll(cause: Cause): Round['causes'] {
  return { web1: cause, web2: cause, web3: cause }
}
