/** Finds out whether this program may be replaced by an upgrade, or belongs to another installer. */
import { existsSync, realpathSync } from 'node:fs'

/** The variants of the error `upgrade-refused`. */
export type UpgradeObstacle = 'kubernetes' | 'container' | 'package' | 'npm'

/** The deb, the rpm and the image put the executable here. */
const PACKAGED_PATH = '/usr/bin/polycast'
/** They also put the addons here, which a copied executable carries inside. */
const PACKAGED_ADDONS = '/usr/lib/polycast'

export function upgradeObstacle(): UpgradeObstacle | undefined {
  if (process.execPath === PACKAGED_PATH && existsSync(PACKAGED_ADDONS)) {
    if (process.env['KUBERNETES_SERVICE_HOST'] !== undefined) return 'kubernetes'
    return existsSync('/usr/lib/systemd/system/polycast.service') || existsSync('/lib/systemd/system/polycast.service')
      ? 'package'
      : 'container'
  }
  // In the executable, the first argument is the name that the user typed, and may be no path.
  const [, script = ''] = process.argv
  return existsSync(script) && realpathSync(script).includes('/node_modules/') ? 'npm' : undefined
}
