/** The scene in which an operator sends the wrong thing, or mistypes the command. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { chance } from '../play/chance.ts'
import { SLIPS } from '../safety/slips.ts'
import { addOwnFiles, meddle } from './meddling.ts'
import type { Site, Wishes } from './site.ts'
import type { Command, Intent } from './story.ts'

/** Each seed plays this many of the slips. */
const SLIP_COUNT = 2

export async function mistakes(site: Site): Promise<void> {
  const { random } = site
  const login = site.anyLogin()
  const usual = (): Wishes => ({ login, way: chance(random, 0.85) ? 'direct' : 'relay' })
  const fileWith = (text: string): string => {
    writeFileSync(join(site.world.hosts.directory, 'list.txt'), text)
    return 'list.txt'
  }
  const slips = random
    .shuffle(Object.values(SLIPS))
    .slice(0, SLIP_COUNT)
    .map(({ words, isDeleting }) => (): Intent => {
      const build = site.newBuild()
      const typed = words({ source: build.source, dest: site.dest, fileWith })
      return site.send({ ...usual(), build, typed, isMistyped: true, isDeleting, isSparing: isDeleting })
    })
  const exception = (): Intent => {
    const name = random.pick(['web2', 'wbe2', 'wbe2', ''])
    const flags = ['--ssh-except', name !== '' && chance(random, 0.7) ? fileWith(`${name}\n`) : name]
    return site.send({ ...usual(), flags, except: 'web2', isMistyped: name !== 'web2' })
  }
  const empty = (): Intent => site.send({ ...usual(), build: site.newBuild({ kind: 'empty' }), isDeleting: chance(random, 0.3) })

  await site.play([site.send({ login, way: 'direct' })])
  for (const next of random.shuffle([...slips, exception, empty])) {
    await addOwnFiles(site)
    const intent = next()
    await meddle(site, intent.build!)
    await playRehearsed(site, intent)
  }
  await sendForeign(site, usual())
}

/** A second project sends to the same site. After a refusal its operator may take the way out that the message names. */
export async function sendForeign(site: Site, wishes: Wishes): Promise<void> {
  const build = site.newBuild({ kind: 'foreign' })
  const { receipts } = await playRehearsed(site, site.send({ ...wishes, build }))
  if (receipts.web1?.error?.code === 'other-source' && chance(site.random, 0.3))
    await site.play([site.send({ ...wishes, build, allow: ['other-source'] })])
}

/** Plays a command, at times after a dry run of it. */
export async function playRehearsed(site: Site, intent: Intent): Promise<Command> {
  if (chance(site.random, 0.3)) await site.play([{ ...intent, words: [...intent.words, '--dry-run'], isDryRun: true }])
  return (await site.play([intent])).commands[0]!
}
