/** Breaks each promise behind the back of the story, to show that the storm over ssh would see it. */
import path from 'node:path'
import { plantPrograms, removePrograms } from './planting.ts'
import type { Site } from './site.ts'
import { hurried, type SshScene } from './ssh-scenes.ts'
import { GUARDED } from './ssh-world.ts'

/** Each scene has the name of the check that it must set off. */
export const SABOTAGE: Readonly<Record<string, SshScene>> = {
  loss: spoiling('rm mine'),
  meant: spoiling('rm index'),
  // The story does not know that the command is mistyped.
  refusal: onRootsSite((site) => site.play([site.send({ login: 'sudo', flags: ['--ssh-except', 'wbe2'] })])),
  outside: spoiling(`echo changed >${GUARDED}/index`),
  rights: spoiling('chmod o+r secret'),
  build: spoiling('cp /run/shared/build-v1/site/sub/a sub/a'),
  receipt: spoiling('rm -r sub/shifting; cp -R /run/shared/receipt-v1/site/. .; rm only-*2 sub/only-*2'),
  files: spoiling('mkdir .polycast-forgotten'),
  programs: onRootsSite(async (site) => {
    await plantPrograms(site, 'web1')
    await site.play([site.send({ login: 'sudo', way: 'direct', flags: ['--then', '/home/other/tool || :'] })])
    await removePrograms(site)
  }),
  // The command is refused, so no host has a receipt.
  exit: onRootsSite((site) => site.play([site.send({ login: 'sudo', flags: ['--rate', 'fast'] })])),
  fails: onRootsSite(async (site) => {
    site.world.setDown('web2', true)
    await site.play([site.send({ login: 'sudo', way: 'direct' })])
    site.world.setDown('web2', false)
  }),
  hang: onRootsSite((site) => site.play([site.send({ login: 'sudo', way: 'direct', flags: ['--then', 'sleep 50'] })], { hangMs: 3000 })),
  resume: onRootsSite((site) =>
    hurried(site, () => site.world.runOnAll('root', 'find /srv /tmp /var/tmp -name "*polycast-*" -prune -exec rm -rf {} +')),
  ),
  update: onRootsSite((site) =>
    site.play([site.send({ login: 'sudo', way: 'direct', build: site.newBuild({ bulk: 1000 }), similarAt: ['web1'] })]),
  ),
  list: { shapes: ['release'], owners: ['root'], play: switchUnseen },
}

/** Runs a script in the site of one host, between the end of the second delivery and the look at the disks. */
function spoiling(script: string): SshScene {
  return onRootsSite(async (site) => {
    const afterwards = (): Promise<void> => site.world.run('web1', 'root', `cd ${site.path}; ${script}`)
    await site.play([site.send({ login: 'sudo', way: 'direct' })])
    await site.play([site.send({ login: 'sudo', way: 'direct' })], { afterwards })
  })
}

async function switchUnseen(site: Site): Promise<void> {
  const { commands } = await site.play([site.send({ login: 'sudo' })])
  await site.play([site.send({ login: 'sudo' })])
  const switching = `ln -sfn releases/${path.basename(commands[0]!.receipts.web1!.path!)} ${site.path}/current`
  await site.play([site.about('releases', 'sudo')], { afterwards: () => site.world.run('web1', 'root', switching) })
}

function onRootsSite(play: (site: Site) => Promise<unknown>): SshScene {
  return { shapes: ['directory'], owners: ['root'], play }
}
