/** Checks that run no code of the project: formatting, lint rules, direction of imports, unused code, comments, links in the docs. */
import path from 'node:path'
import { stripVTControlCharacters } from 'node:util'
import { runChild } from './child.ts'
import { complaintsAboutComments } from './comments.ts'
import { brokenLinks, readTexts } from './doc-links.ts'
import { verdict, type Context, type PartResult } from './part.ts'
import { checkRooms } from './rooms.ts'
import { FOREGROUND } from './turns.ts'

/** The longest that one tool may take, in milliseconds. */
const TOOL_LIMIT_MS = 10 * 60_000

/** The linter's type checker is written in Go. With this setting it collects garbage less often. */
const TOOL_ENVIRONMENT = { GOGC: '300' }

export async function checkFormat(context: Context): Promise<PartResult> {
  return await runTool(context, 'oxfmt/bin/oxfmt', ['--list-different'], 'These files are formatted otherwise. Run `npm run format`.')
}

export async function checkLint(context: Context): Promise<PartResult> {
  const args = ['--type-aware', '--report-unused-disable-directives', '--deny-warnings']
  return await runTool(context, 'oxlint/bin/oxlint', args, 'The rules are in .oxlintrc.json, their reasons in STYLE.md.')
}

export async function checkUnused(context: Context): Promise<PartResult> {
  return await runTool(context, 'knip/bin/knip.js', ['--no-progress'], 'Remove what nothing uses, or say in knip.json why it stays.')
}

export async function checkImports(context: Context): Promise<PartResult> {
  return told(await checkRooms(context.root))
}

export function checkComments(context: Context): PartResult {
  return told(complaintsAboutComments(readTexts(context.root)))
}

export function checkLinks(context: Context): PartResult {
  return told(brokenLinks(readTexts(context.root)))
}

function told(complaints: readonly string[]): PartResult {
  for (const complaint of complaints) process.stdout.write(`  ${complaint}\n`)
  return verdict(complaints.length === 0)
}

async function runTool(context: Context, script: string, args: readonly string[], advice: string): Promise<PartResult> {
  const file = path.join(context.root, 'node_modules', script)
  // These go before all tests, because their complaints are the quickest to fix.
  const child = await FOREGROUND.run(Infinity, () =>
    runChild(process.execPath, [file, ...args], { cwd: context.root, env: TOOL_ENVIRONMENT, limitMs: TOOL_LIMIT_MS }),
  )
  if (child.status === 0) return verdict(true)
  process.stdout.write(`${stripVTControlCharacters(child.output).trimEnd()}\n`)
  process.stdout.write(child.isOverLimit ? `  not over after ${TOOL_LIMIT_MS / 1000} s and killed\n` : `  ${advice}\n`)
  return verdict(false)
}
