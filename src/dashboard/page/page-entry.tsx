/** The entry of the dashboard's page. Vite builds it into one script and one style sheet (tools/build-page.mjs). */
import { render } from 'preact'
// Later style sheets override earlier ones.
import './colours.css'
import './page-frame.css'
import './delivery-panels.css'
import './node-grid.css'
import './node-panel.css'
import './cluster-panels.css'
import './small-screens.css'
import { Dashboard } from './dashboard.tsx'

render(<Dashboard />, document.body)
