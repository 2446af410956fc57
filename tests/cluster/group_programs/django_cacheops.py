"""django-cacheops on the first port. Each result comes with the number of SQL queries that it took."""

import sys
import time
from concurrent.futures import ThreadPoolExecutor

import django
from django.conf import settings
from django.db import connection, models, transaction

database, prefix, port = sys.argv[1:4]
settings.configure(DEBUG=True, INSTALLED_APPS=["cacheops"], CACHEOPS={"blog.*": {"ops": "all", "timeout": 600}},
                   DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}},
                   CACHEOPS_REDIS="redis://127.0.0.1:{}/{}".format(port, database),
                   **({"CACHEOPS_PREFIX": lambda query: prefix} if database == "0" else {}))
django.setup()

import cacheops  # noqa: E402


class Post(models.Model):
    author = models.CharField(max_length=20)

    class Meta:
        app_label = "blog"


def report(what):
    before = len(connection.queries)
    counts = [Post.objects.filter(author=author).count() for author in ("ada", "bob")]
    print(what, counts, len(connection.queries) - before)


with connection.schema_editor() as editor:
    editor.create_model(Post)
post = Post.objects.create(author="ada")
report("first")
report("cached")
Post.objects.create(author="bob")
report("created")
with transaction.atomic():
    post.author = "bob"
    post.save()
report("changed")
post.delete()
report("deleted")
list(Post.objects.filter(pk__in=range(5)))
cacheops.invalidate_model(Post)
report("model invalidated")
cacheops.invalidate_all()
report("all invalidated")

computed = []


@cacheops.cached_as(Post, lock=True)
def front_page():
    computed.append(1)
    time.sleep(0.2)  # The other threads meanwhile wait for the lock.
    return "page"


with ThreadPoolExecutor(4) as pool:
    print("locked", set(pool.map(lambda _: front_page(), range(4))), len(computed))
