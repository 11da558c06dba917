/** Two builds of a web application and of a Node application, for the benches: their layers as tar archives. */
import { execFileSync, spawnSync } from 'node:child_process'
import { closeSync, existsSync, mkdirSync, openSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { makeWebLayers } from './web-layers.mjs'

const root = fileURLToPath(new URL('../..', import.meta.url))

/**
 * The layers of a web application as tar archives: `{ folder, builds }`, with a list of three paths for each build, the war's layer last.
 * They are made once, in `given` or in the temporary directory.
 */
export function webApplication(given) {
  const folder = given ?? join(tmpdir(), 'polycast-images')
  const builds = [1, 2].map((build) => ['base', 'jre', `war-${build}`].map((name) => join(folder, `${name}.tar`)))
  if (!builds.flat().every((tar) => existsSync(tar))) {
    process.stderr.write(`making images in ${folder}, some minutes once\n`)
    makeWebLayers(folder)
  }
  return { folder, builds }
}

/**
 * This project's own dependencies, text and programs, as two tar archives in `work`. The second build has new times, three edited files and
 * a new one. If they are not installed, `notMeasured` is told and the result is undefined. `packages` chooses some of them.
 */
export function nodeApplication(work, notMeasured, packages = ['']) {
  const source = join(root, 'node_modules')
  if (!existsSync(source)) {
    notMeasured(`there is no ${source}`)
    return undefined
  }
  const app = join(work, 'app')
  mkdirSync(app)
  execFileSync('cp', ['-r', ...packages.map((name) => join(source, name)), app])
  const tars = [1, 2].map((build) => {
    if (build === 2) {
      const scripts = execFileSync('find', [app, '-name', '*.js', '-size', '+20k'], { encoding: 'utf8' }).trim().split('\n').toSorted()
      for (const file of [scripts[3], scripts[20], scripts.at(-1)]) {
        const lines = readFileSync(file, 'utf8').split('\n')
        lines.splice(lines.length / 2, 0, '// edited')
        writeFileSync(file, lines.join('\n'))
      }
      writeFileSync(join(app, 'added.js'), 'export const added = true\n')
    }
    const tar = join(work, `build-${build}.tar`)
    execFileSync('tar', [
      '--sort=name',
      `--mtime=@${1_700_000_000 + build * 10_000}`,
      '--owner=0',
      '--group=0',
      '-C',
      work,
      '-cf',
      tar,
      'app',
    ])
    return tar
  })
  rmSync(app, { recursive: true })
  return tars
}

/** Compresses a file by a program that reads it and writes the result. */
export function compress([program, ...args], from, to) {
  const [input, output] = [openSync(from), openSync(to, 'w')]
  const { status } = spawnSync(program, args, { stdio: [input, output, 'inherit'] })
  for (const file of [input, output]) closeSync(file)
  if (status !== 0) throw new Error(`${program} failed`)
}
