/** The completion for bash. It needs no helper of the package bash-completion, which many machines lack. */
import { shellWord } from '../../../core/lib/escaped-text.ts'
import { type CompletedCommand, type Values } from './completed-commands.ts'

export function bashScript(commands: readonly CompletedCommand[]): string {
  const steps = commands
    .slice(1)
    .map(({ path, spellings }) => `      ${spellings.map(shellWord).join(' | ')}) command=${shellWord(path)} ;;`)
  const valueRows = commands.flatMap(({ path, flags }) =>
    flags.flatMap(({ names, values }) =>
      values === undefined ? [] : `    ${names.map((name) => shellWord(`${path} ${name}`)).join(' | ')}) ${offer(values)} ;;`,
    ),
  )
  const flagRows = commands.map(({ path, flags }) => `        ${shellWord(path)}) ${offer(flags.flatMap(({ names }) => names))} ;;`)
  const argumentRows = commands.map(
    ({ path, subcommands, values }) =>
      `        ${shellWord(path)}) ${offer(subcommands.length > 0 ? subcommands.map(({ name }) => name) : values)} ;;`,
  )
  return `# Completion of polycast for bash, made by: polycast completion bash
_polycast() {
  local command=polycast current=\${2-} previous=\${COMP_WORDS[COMP_CWORD - 1]} offered= word
  for word in "\${COMP_WORDS[@]:1:COMP_CWORD-1}"; do
    case "$command $word" in
${steps.join('\n')}
    esac
  done
  # bash splits --flag=value into three words.
  if [[ $previous == = ]]; then previous=\${COMP_WORDS[COMP_CWORD - 2]}; fi
  case "$command $previous" in
${valueRows.join('\n')}
    *)
      if [[ $current == -* ]]; then case $command in
${flagRows.join('\n')}
      esac; else case $command in
${argumentRows.join('\n')}
      esac; fi ;;
  esac
  local IFS=$' \\n'
  COMPREPLY=($(compgen -W "$offered" -- "$current"))
}
complete -F _polycast polycast
`
}

/** Returns the bash code that offers the values. Paths are left to readline, which quotes them correctly. */
function offer(values: Values): string {
  if (values === 'files') return 'compopt -o default'
  return values === 'directories' ? 'compopt -o dirnames' : `offered=${shellWord(values.join(' '))}`
}
