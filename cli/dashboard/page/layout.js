// Computes the positions and headings of the board's columns for a given width.
import { sum, stripPrefix } from './text.js';

const LABEL_PX = 300, NETWORKS_PX = 60, UNPLACED_PX = 36, CHARACTER_PX = 7, ROOMY_PX = 72;

export const narrow = matchMedia('(max-width: 760px)');

/** Assigns each column a section ("fra-b"), a label ("07") and a grid track. */
export function layOut(columns, width) {
	const fixed = narrow.matches ? [16] : [LABEL_PX, NETWORKS_PX, UNPLACED_PX], gap = narrow.matches ? 4 : 12;
	const tracks = fixed.map(px => `${px}px`), sections = [];
	const free = width - sum(fixed, px => px), roomy = free / columns.length >= ROOMY_PX;
	// When each column is a whole group, the section is the common prefix of their names.
	const byStem = columns.some(({ heading }) => heading.fold && heading.name === heading.group);
	const places = columns.map(({ heading }) => {
		const name = byStem ? heading.group.replace(/[-_.]?[^-_.]*$/, '') : heading.group;
		const short = stripPrefix(name, heading.name.replace(/ to .*/, '…'));

		if (sections.at(-1)?.name !== name) {
			if (sections.length > 0)
				tracks.push(`${gap}px`);
			sections.push({ name, track: tracks.length + 1, span: 0 });
		}
		sections.at(-1).span++;
		return { label: roomy ? heading.name : short, track: tracks.push('minmax(0, 1fr)') };
	});
	const columnWidth = (free - gap * (sections.length - 1)) / columns.length;
	const block = roomy ? 13 : columnWidth >= 30 ? 11 : columnWidth >= 21 ? 9 : columnWidth >= 7 ? 6 : 4;

	for (const place of places)
		place.upright = !roomy && place.label.length * CHARACTER_PX > columnWidth;
	return {
		places,
		sections: roomy && sections.length === 1 ? [] : sections,
		unplaced: { track: fixed.length },
		template: tracks.join(' '),
		roomy,
		block,
		// A cell with more tasks than this shows a bar.
		capacity: Math.min(48, Math.max(4, 3 * Math.floor(columnWidth / (block + 2)))),
	};
}
