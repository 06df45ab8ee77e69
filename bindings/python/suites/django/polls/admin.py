from django.contrib import admin

from polls.models import Choice, Question


class Choices(admin.TabularInline):
    model = Choice


admin.site.register(Question, inlines=[Choices], date_hierarchy="pub_date", search_fields=["question_text"])
