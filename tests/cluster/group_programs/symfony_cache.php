<?php
// Symfony's two tagged caches, with a writer on the first port and a reader on the second. A namespace cannot hold a hash tag.
require 'Symfony/Component/Cache/autoload.php';

use Symfony\Component\Cache\Adapter\{RedisAdapter, RedisTagAwareAdapter, TagAwareAdapter};

// The large tag exceeds the 5,000 members that Symfony's script scans at a time.
const ITEMS = 5200;

$adapters = [
    'sets' => fn ($redis) => new RedisTagAwareAdapter($redis, 'sets'),
    'versions' => fn ($redis) => new TagAwareAdapter(new RedisAdapter($redis, 'versions'), null, 0),
];
foreach ($adapters as $name => $adapter) {
    [$writer, $reader] = array_map(fn ($port) => $adapter(RedisAdapter::createConnection("redis://127.0.0.1:$port/$argv[1]")),
                                   array_slice($argv, 3));
    $keys = array_map(fn ($n) => "item$n", range(0, ITEMS - 1));
    $hits = fn () => count(array_filter(iterator_to_array($reader->getItems($keys)), fn ($item) => $item->isHit()));
    foreach ($writer->getItems($keys) as $key => $item) {
        $writer->saveDeferred($item->set($key)->expiresAfter(600)->tag(strlen($key) == 5 ? ['small', 'large'] : ['large']));
    }
    echo $name, ' ', json_encode([
        $writer->commit(), $hits(),
        $writer->deleteItems(['item0', 'item10']), $hits(),
        $writer->invalidateTags(['small', 'unused']), $hits(),
        $writer->invalidateTags(['large']), $hits(),
        $writer->get('item1', fn () => 'new'), $reader->get('item1', fn () => 'missed'),
        $writer->clear(), $hits(),
    ]), "\n";
}
