-- The audit log as its first form has it.
CREATE TABLE audit (key INTEGER PRIMARY KEY NOT NULL, time INTEGER NOT NULL, actor TEXT NOT NULL,
  actor_type INTEGER NOT NULL, entity_type INTEGER NOT NULL, entity_key TEXT NOT NULL, operation INTEGER NOT NULL,
  category INTEGER NOT NULL, batch_type INTEGER NOT NULL, related_type INTEGER NOT NULL, related TEXT NOT NULL,
  tenant TEXT NOT NULL, outcome INTEGER NOT NULL, process_id TEXT NOT NULL, definition INTEGER NOT NULL,
  instance INTEGER NOT NULL, element INTEGER NOT NULL, job INTEGER NOT NULL, request TEXT NOT NULL,
  reason TEXT NOT NULL) STRICT;
CREATE INDEX audit_by_0 ON audit (time);
CREATE INDEX audit_by_1 ON audit (instance);
CREATE INDEX audit_by_2 ON audit (entity_key);
CREATE INDEX audit_by_3 ON audit (actor, time);
INSERT INTO audit VALUES (3768666521600000000, 1797040000000, 'ann', 4, 6, '2251799813685251', 9, 2, 0, 0, '', '<default>',
  1, 'order', 2251799813685249, 2251799813685250, 2251799813685252, 0,
  '/gateway_protocol.Gateway/ResolveIncident', '404');
PRAGMA user_version = 1;
