/** Checks that run no code of the project: types, formatting, lint rules, direction of imports, unused code, comments, links. */
import path from 'node:path'
import { stripVTControlCharacters } from 'node:util'
import { complaintsAboutComments } from './comments.ts'
import { brokenLinks, complaintsAboutLength, readTexts } from './doc-links.ts'
import { verdict, type Context, type PartResult } from './part.ts'
import { checkRooms } from './rooms.ts'
import { runInTurn } from './turns.ts'

/** The compiler and the linter's type checker are written in Go. With this setting they collect garbage less often. */
const TOOL_ENVIRONMENT = { GOGC: '300' }

const LINT_ADVICE = 'The rules are in .oxlintrc.json, their reasons in STYLE.md.'

/** Also writes the declarations. One checker for each project takes the least CPU, and the tests beside it use the other cores. */
export async function checkTypes(context: Context): Promise<PartResult> {
  return await runTool(context, 'typescript/bin/tsc', ['-b', '--checkers', '1'], 'Each room is a project with a tsconfig.json of its own.')
}

export async function checkFormat(context: Context): Promise<PartResult> {
  return await runTool(context, 'oxfmt/bin/oxfmt', ['--list-different'], 'These files are formatted otherwise. Run `npm run format`.')
}

export async function checkLint(context: Context): Promise<PartResult> {
  return await runTool(context, 'oxlint/bin/oxlint', ['--deny-warnings'], LINT_ADVICE)
}

export async function checkLintWithTypes(context: Context): Promise<PartResult> {
  const args = ['--type-aware', '--report-unused-disable-directives', '--deny-warnings']
  return await runTool(context, 'oxlint/bin/oxlint', args, LINT_ADVICE)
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
  const texts = readTexts(context.root)
  return told([...brokenLinks(texts), ...complaintsAboutLength(texts)])
}

function told(complaints: readonly string[]): PartResult {
  for (const complaint of complaints) process.stdout.write(`  ${complaint}\n`)
  return verdict(complaints.length === 0)
}

async function runTool(context: Context, script: string, args: readonly string[], advice: string): Promise<PartResult> {
  const file = path.join(context.root, 'node_modules', script)
  const child = await runInTurn(context, process.execPath, [file, ...args], TOOL_ENVIRONMENT)
  if (child.status === 0) return verdict(true)
  process.stdout.write(`${stripVTControlCharacters(child.output).trimEnd()}\n`)
  process.stdout.write(child.isOverLimit ? `  not over after ${Math.round(child.ms / 1000)} s and killed\n` : `  ${advice}\n`)
  return verdict(false)
}
