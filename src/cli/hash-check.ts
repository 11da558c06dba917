/** Checks a part of the installation that npm may have left out. The modules that need it would give no useful error. */

/** Ends the process unless the hash loads. Its binaries are optional packages, so `npm install --omit=optional` installs none. */
export async function requireHash(): Promise<void> {
  try {
    await import('../system/native/blake-hash.ts')
  } catch {
    // The executable carries the binary, and has said why it cannot load it.
    if (process.getBuiltinModule('node:sea').isSea()) process.exit(1)
    process.stderr.write(
      `polycast: The agent cannot start: @napi-rs/blake-hash has no binary here that loads on ${process.platform}-${process.arch}.\n` +
        '  npm leaves it out with --omit=optional: install Polycast again without that.\n',
    )
    process.exit(1)
  }
}
