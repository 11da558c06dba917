/** The fields of an order that cannot have their effect. The command line and the API refuse them alike. */

/** The settings, by their fields in an order. Only their presence counts. */
export interface SourceSettings {
  readonly source: string
  readonly dest?: string | undefined
  readonly headers?: object | undefined
  readonly staleIfError?: boolean | undefined
  readonly sourceKey?: string | undefined
  readonly s3?: object | undefined
  readonly placing?: { readonly times?: boolean | undefined } | undefined
}

/** The reason for a usage error. Undefined if the source reads every setting that is given, and the destination is a plain path. */
export function idleFieldOf(settings: SourceSettings): string | undefined {
  const { source, dest = '', headers = {}, staleIfError, sourceKey, s3 = {}, placing } = settings
  const misread = misreadDest(dest, source)
  if (misread !== undefined) return misread
  const scheme = /^([a-z][a-z0-9+.-]*):\/\//i.exec(source)?.[1]?.toLowerCase() ?? 'file'
  const isUrl = scheme !== 'file'
  const isPrefix = /^s3:\/\/(?:[^/]*|.*\/)$/i.test(source)
  const rows = [
    [Object.keys(headers).length > 0 && !isUrl, '--header is only for a URL'],
    [staleIfError === true && !isUrl, '--stale-if-error is only for a URL'],
    [sourceKey !== undefined && (!isUrl || scheme === 'hf'), '--source-key is only for a URL other than hf://'],
    [Object.keys(s3).length > 0 && scheme !== 's3', 'The flags --s3-… are only for an s3:// source'],
    [placing?.times === true && isUrl && !isPrefix, '--times is only for a path, a content or an s3:// prefix, which have times to keep'],
  ] as const
  return rows.find(([isIdle]) => isIdle)?.[1].concat('. Leave that out, or check the source.')
}

/** Finds text that a shell or scp would read, and that a machine would take for a name. Over ssh, the command has replaced `~/` before. */
function misreadDest(dest: string, source: string): string | undefined {
  // A source keeps its own name, whatever characters that has.
  if (dest.split('/').some((name) => /\*|\{.*,.*\}/.test(name) && !source.includes(name)))
    return `The destination ${dest} is a pattern, which no machine would expand. Give one path.`
  const [home] = /^(?:~[\w.-]*|\$\{?[A-Z_]+\}?)(?=\/|$)/.exec(dest) ?? []
  if (home !== undefined) return `${home} is not expanded. Give the full path, or write ./${home} for that name.`
  const [, host] = /^([\w.@-]+):[/~]/.exec(dest) ?? []
  return host && `The destination ${dest} begins with ${host}:, and must be only a path. --to or --ssh names the machines.`
}
