/** The parts that the benches' charts share. */

/** A whole picture. Its background is white, so that it stays readable on a dark page. */
export function svgOf(title, width, height, elements) {
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${width} ${height}" width="${width}" font-family="sans-serif" font-size="12">`,
    `<rect width="${width}" height="${height}" fill="#fff"/>`,
    text(12, 22, title, 'font-size="14" font-weight="bold"'),
    ...elements,
    '</svg>\n',
  ].join('\n')
}

export function text(x, y, words, attributes = '') {
  return `<text x="${x}" y="${y}" ${attributes}>${words.replaceAll('&', '&amp;').replaceAll('<', '&lt;')}</text>`
}
