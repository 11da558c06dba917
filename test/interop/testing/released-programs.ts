/** The programs of released versions, built from the repository's history. They are removed when the test file ends. */
import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { cpSync, existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { after } from 'node:test'
import { transformSync } from 'rolldown/utils'

export const VERSION_0_1 = 'fa99943'
export const VERSION_0_2 = '4762cadf'
export const SECOND_BUILD = '80253fad'
export const VERSION_0_3 = 'c1785888'
const ROOT = path.join(import.meta.dirname, '../../../..')

export function skipWithout(commit: string): string | false {
  const isHere = spawnSync('git', ['cat-file', '-e', `${commit}^{commit}`], { cwd: ROOT }).status === 0
  return !isHere && `NOT RUN: git does not have the commit ${commit} here (a shallow clone, or an archive)`
}

const builds = mkdtempSync(path.join(tmpdir(), 'polycast-test-'))
symlinkSync(path.join(ROOT, 'node_modules'), path.join(builds, 'node_modules'))
after(() => rmSync(builds, { recursive: true }))

/** The program of a released version, with today's dependencies. It is built on first use. */
export function programOf(commit: string): string {
  const folder = path.join(builds, commit)
  if (!existsSync(folder)) build(commit, folder)
  // From the second build on, main.js only starts the bundle.
  return path.join(folder, 'dist/cli', commit === VERSION_0_1 || commit === VERSION_0_2 ? 'main.js' : 'command-line.js')
}

/** Builds a commit by stripping the types from its sources. They use only erasable syntax, and this takes a tenth of the compiler's CPU. */
function build(commit: string, folder: string): void {
  mkdirSync(folder)
  const archive = `${folder}.tar`
  execFileSync('git', ['archive', '--output', archive, commit, 'src', 'package.json'], { cwd: ROOT })
  execFileSync('tar', ['-xf', archive, '-C', folder])
  // The addon is copied rather than linked, because through a link the main thread of 0.2 does not get the hash's classes.
  cpSync(path.join(ROOT, 'node_modules/@napi-rs'), path.join(folder, 'node_modules/@napi-rs'), { recursive: true })
  for (const name of readdirSync(path.join(folder, 'src'), { recursive: true, encoding: 'utf8' })) {
    if (!/(?<!\.(?:test|as|d))\.ts$/.test(name)) continue
    const typescript = { rewriteImportExtensions: true, onlyRemoveTypeImports: true }
    const { code, errors } = transformSync(name, readFileSync(path.join(folder, 'src', name), 'utf8'), { typescript, tsconfig: false })
    assert.deepEqual(errors, [], name)
    const file = path.join(folder, 'dist', name.replace(/ts$/, 'js'))
    mkdirSync(path.dirname(file), { recursive: true })
    writeFileSync(file, code)
  }
}
