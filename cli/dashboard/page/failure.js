// Reports a module that failed to load. A browser aborts its requests when the computer's network changes, and then
// none of the modules run. That is why this script is not a module itself.
addEventListener('error', event => {
	if (event.target instanceof HTMLScriptElement)
		document.getElementById('headline').textContent = 'The page did not load completely. Reload it.';
}, true);
