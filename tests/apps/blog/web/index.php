<?php
// The blog's web service. It stores rows in MariaDB and files in a volume. Its client is tests/apps/client.py.
const VERSION = 'version 1'; // the test changes this to trigger an update
$path = parse_url($_SERVER['REQUEST_URI'], PHP_URL_PATH);
$is_write = in_array($_SERVER['REQUEST_METHOD'], ['POST', 'PUT']);

if ($path === '/version')
	exit(VERSION);
if ($is_write && preg_match('#^/files/([\w.-]+)$#', $path, $match)) {
	$temp_file = tempnam('/srv/blog/files', '.part');
	if (file_put_contents($temp_file, file_get_contents('php://input')) === false || !chmod($temp_file, 0644)
		|| !rename($temp_file, "/srv/blog/files/$match[1]"))
		exit(http_response_code(500));
	exit(http_response_code(201));
}

$db = new PDO('mysql:host=' . getenv('DB_HOST') . ';dbname=' . getenv('DB_NAME'), getenv('DB_USER'),
	file_get_contents('/run/secrets/db_password'));
$db->exec('CREATE TABLE IF NOT EXISTS posts (text VARCHAR(200) PRIMARY KEY, written DATETIME DEFAULT NOW())');

if ($is_write && $path === '/rows') {
	$db->prepare('INSERT INTO posts (text) VALUES (?)')->execute([file_get_contents('php://input')]);
	exit(http_response_code(201));
}
if ($path === '/rows')
	exit(implode("\n", $db->query('SELECT text FROM posts')->fetchAll(PDO::FETCH_COLUMN)));
?>
<h1>Blog</h1>
<?php foreach ($db->query('SELECT text, written FROM posts ORDER BY written DESC LIMIT 10') as $post): ?>
<h2><?= htmlspecialchars($post['written']) ?></h2>
<p><?= htmlspecialchars($post['text']) ?>
<?php endforeach ?>
