"""What `manage.py test` runs. Each class needs a database of its own if the run is parallel."""

from django.test import TestCase, TransactionTestCase

from polls.models import Question


class Voting:
    databases = "__all__"

    def test_a_vote_counts(self):
        question = Question.objects.create(question_text="Tea?")
        choice = question.choice_set.create(choice_text="Yes")
        self.assertContains(self.client.post(f"/polls/{question.pk}/vote/", {"choice": choice.pk}, follow=True), "Yes: 1")
        self.assertEqual(Question.objects.count(), 1)


class InTransaction(Voting, TestCase):
    pass


class Committed(Voting, TransactionTestCase):
    def test_the_mirror_has_the_rows(self):
        Question.objects.create(question_text="Tea?")
        self.assertEqual(Question.objects.using("mirror").count(), 1)
