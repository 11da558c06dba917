/** The entry of the dashboard's page. Vite builds it into one script and one style sheet (tools/build-page.mjs). */
import { render } from 'preact'
import './page.css'
import { Dashboard } from './dashboard.tsx'

render(<Dashboard />, document.body)
