<?php

// A site for sites_rig_test.go, which describes its pages.

declare(strict_types=1);

use App\Cloakroom;
use App\CloakroomError;

require __DIR__ . '/../../../../../examples/php/Cloakroom.php';

$cloakroom = new Cloakroom(getenv('CLOAKROOM_ADDR'), getenv('CLOAKROOM_TOKEN'));
$form = json_decode(file_get_contents('php://input'), true);
array_walk_recursive($form, function (mixed &$value): void {
    $value = $value === 'INVALID' ? "Secret\xff" : $value;
});
try {
    $page = ['result' => match ($_SERVER['REQUEST_URI']) {
        '/about' => 'about',
        '/names' => (object) $cloakroom->names($form['ids'], $form['index'] ?? null),
        '/sign-up' => $cloakroom->signUp($form['fields'], $form['key'], fn (string $id): string => $id),
        '/claim' => $cloakroom->claim($form['ids']),
        '/log-in' => $cloakroom->findByEmail($form['email']),
        '/read' => $cloakroom->read($form['id'], $form['fields']),
        '/edit' => $cloakroom->edit($form['id'], $form['version'], $form['fields']),
        '/save-again' => $cloakroom->edit($form['id'], ...array_values($cloakroom->read($form['id'], $form['fields']))),
        '/erase' => $cloakroom->scheduleErasure($form['id']),
    }];
} catch (CloakroomError $error) {
    $dump = print_r([$cloakroom, $error], true);
    $page = ['error' => ['type' => $error->type, 'fields' => $error->fields, 'pseudonym' => $error->pseudonym, 'dump' => $dump]];
}
echo json_encode($page, JSON_INVALID_UTF8_SUBSTITUTE);
