/** The programs of released versions, built from the repository's history. They are removed when the test file ends. */
import { execFileSync, spawnSync } from 'node:child_process'
import { cpSync, existsSync, mkdirSync, mkdtempSync, rmSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { after } from 'node:test'

const VERSION_0_1 = 'fa99943'
const VERSION_0_2 = '4762cadf'
export const VERSION_0_6 = '9d5d2aee'
/** The commit of each release. Two builds call themselves 0.2.0. */
export const RELEASES: Readonly<Record<string, string>> = {
  '0.1.0': VERSION_0_1,
  '0.2.0-first': VERSION_0_2,
  '0.2.0': '80253fad',
  '0.3.0': 'c1785888',
  '0.4.0': '38dd63f0',
  '0.5.0': 'ffe55930',
  '0.6.0': VERSION_0_6,
}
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
  const isBundled = commit !== VERSION_0_1 && commit !== VERSION_0_2
  if (!existsSync(folder)) build(commit, folder, isBundled)
  return path.join(folder, isBundled ? 'dist/bundle/polycast.cjs' : 'dist/cli/main.js')
}

/** The folder with the modules of a released version, for a test that calls its functions. */
export function modulesOf(commit: string): string {
  const folder = path.join(builds, `${commit}-modules`)
  if (!existsSync(folder)) build(commit, folder, false)
  return path.join(folder, 'dist')
}

/**
 * Builds a commit by stripping the types from its sources, which takes a tenth of the compiler's CPU. A version that shipped as a bundle
 * is then bundled by its own script.
 */
function build(commit: string, folder: string, isBundled: boolean): void {
  mkdirSync(folder)
  const archive = `${folder}.tar`
  const paths = ['src', 'tools', 'package.json', ':(exclude)*.test.ts', ':(exclude)*/testing/*']
  execFileSync('git', ['archive', '--output', archive, commit, ...paths], { cwd: ROOT })
  execFileSync('tar', ['-xf', archive, '-C', folder])
  // The addon is copied rather than linked, because through a link the main thread of 0.2 does not get the hash's classes.
  cpSync(path.join(ROOT, 'node_modules/@napi-rs'), path.join(folder, 'node_modules/@napi-rs'), { recursive: true })
  runTool(path.join(ROOT, 'tools/strip-types.mjs'), 'stripTypes', folder, ['src'])
  if (isBundled) runTool(path.join(folder, 'tools/bundle-program.mjs'), 'bundleProgram', folder)
}

/** Calls a function of a build script that resolves with an exit code. A process of its own lets the caller stay synchronous. */
function runTool(script: string, name: string, ...args: unknown[]): void {
  const call = `process.exit(await (await import(${JSON.stringify(script)})).${name}(...${JSON.stringify(args)}))`
  execFileSync(process.execPath, ['--input-type=module', '--eval', call])
}
